import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const caExtension = "basicConstraints=critical,CA:TRUE";

/**
 * The OpenSSL configuration. Two sections exist for tests to refer to by name:
 * - `[shop]` is a distinguished name, for use in a name constraint.
 * - `[scoped]` limits a revocation list to one distribution point.
 */
const config = `[req]
distinguished_name=dn
[dn]
[shop]
O=Shop
[ca]
default_ca=test_ca
[test_ca]
database=index
default_md=default
unique_subject=no
[scoped]
issuingDistributionPoint=critical,@scope
[scope]
fullname=URI:http://crl.test/1
`;

/** Creates certificates and revocation lists with the openssl command, in a temporary directory. */
export class TestPki {
  readonly #directory = mkdtempSync(join(tmpdir(), "wherry-pki-"));

  constructor() {
    this.write("openssl.cnf", config);
  }

  readonly read = (name: string): string => readFileSync(join(this.#directory, name), "utf8");
  readonly write = (name: string, text: string): void => writeFileSync(join(this.#directory, name), text);
  readonly openssl = (...args: string[]): string =>
    execFileSync("openssl", args, { cwd: this.#directory, stdio: "pipe" }).toString();

  /** Writes NAME.key and NAME.crt. Without `issuer`, the certificate is self-signed. */
  readonly issue = (name: string, subject: string, issuer?: string, ...extensions: string[]): void => {
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", `${name}.key`];
    const signer = issuer === undefined ? [] : ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`];
    const extensionArgs = (extensions.length > 0 ? extensions : ["basicConstraints=CA:FALSE"]).flatMap((it) => [
      "-addext",
      it,
    ]);
    const content = ["-utf8", "-subj", subject, ...extensionArgs, "-config", "openssl.cnf"];
    this.openssl("req", "-x509", ...key, ...signer, ...content, "-out", `${name}.crt`);
  };

  /**
   * Like `issue`, but always creates a CA certificate. `options` are passed to `openssl req` to choose the key type and
   * the signature algorithm.
   */
  issueCa(name: string, issuer: string | undefined, ...options: string[]): void {
    const signer = issuer === undefined ? [] : ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`];
    const files = ["-nodes", "-keyout", `${name}.key`, "-out", `${name}.crt`, "-config", "openssl.cnf"];
    this.openssl("req", "-x509", "-subj", `/CN=${name}`, "-addext", caExtension, ...signer, ...files, ...options);
  }

  /** Returns a revocation list that is valid for a day. `options` are passed to `openssl ca`. */
  revocationList(issuer: string, revoked: readonly string[], ...options: string[]): string {
    this.write("index", "");
    const signer = ["-config", "openssl.cnf", "-cert", `${issuer}.crt`, "-keyfile", `${issuer}.key`];
    for (const name of revoked) this.openssl("ca", ...signer, "-revoke", `${name}.crt`);
    return this.openssl("ca", ...signer, "-gencrl", "-crldays", "1", ...options);
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true });
  }
}
