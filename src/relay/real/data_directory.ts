import { Buffer } from "node:buffer";
import { createPublicKey, X509Certificate } from "node:crypto";
import {
  closeSync,
  constants,
  fchownSync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { createSelfSigned } from "../../protocols/tls/self_signed.ts";
import { fieldsOf, type Membership, parseMembership } from "../roster.ts";

const identityFile = "identity.json";
const clusterFile = "cluster.json";
const membershipFile = "membership.json";

/**
 * The relay's files. Each write is atomic and durable. Root may write too, before or after the service's first start:
 * a new file gets the owner of the directory, which systemd assigns to the service's dynamic user.
 */
export class RelayDataDirectory {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** Returns the key and the certificate of the control link, and creates them if they are absent. */
  ensureKeyPair(nowMs: number): { readonly certificate: string; readonly key: string; readonly publicKey: string } {
    if (this.#read(identityFile) === undefined)
      this.#write(identityFile, createSelfSigned("wherry-relay.invalid", nowMs), linkUnlessPresent);
    const { certificate, key } = fieldsOf(this.#read(identityFile));
    if (typeof certificate !== "string" || typeof key !== "string") throw this.#damaged(identityFile);
    const publicKey = new X509Certificate(certificate).publicKey.export({ type: "spki", format: "der" });
    return { certificate, key, publicKey: publicKey.toString("base64") };
  }

  readClusterKey(): string | undefined {
    const saved = this.#read(clusterFile);
    if (saved === undefined) return undefined;
    const { clusterKey } = fieldsOf(saved);
    if (typeof clusterKey !== "string") throw this.#damaged(clusterFile);
    return clusterKey;
  }

  trust(clusterKey: string): void {
    if (!isEd25519PublicKey(clusterKey))
      throw new Error(
        `Cannot trust ${JSON.stringify(clusterKey)}: it is not the base64 of an Ed25519 public key. "wherry setup USER@HOST --role relay" passes the cluster's key`,
      );
    if (this.readClusterKey() === clusterKey) return;
    this.#write(clusterFile, { clusterKey }, renameSync);
    // The membership names its key, so it has no effect if a power cut leaves it here.
    rmSync(join(this.#path, membershipFile), { force: true });
  }

  readMembership(): Membership | undefined {
    const saved = this.#read(membershipFile);
    const membership = parseMembership(saved);
    if (saved !== undefined && membership === undefined) throw this.#damaged(membershipFile);
    return membership;
  }

  writeMembership(membership: Membership): void {
    this.#write(membershipFile, membership, renameSync);
  }

  #read(name: string): unknown {
    let file: number;
    try {
      // Root must not follow a link that the unprivileged service has made.
      file = openSync(join(this.#path, name), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    } catch (error) {
      if (hasCode(error, "ENOENT")) return undefined;
      throw error;
    }
    try {
      return JSON.parse(readFileSync(file, "utf8"));
    } catch (error) {
      throw error instanceof SyntaxError ? this.#damaged(name) : error;
    } finally {
      closeSync(file);
    }
  }

  #write(name: string, value: unknown, publish: (from: string, to: string) => void): void {
    if (mkdirSync(this.#path, { recursive: true, mode: 0o700 }) !== undefined) syncDirectory(dirname(this.#path));
    const temporary = join(this.#path, `${name}.${process.pid}.new`);
    rmSync(temporary, { force: true });
    const file = openSync(temporary, "wx", 0o600);
    try {
      const { uid, gid } = statSync(this.#path);
      if (process.getuid?.() === 0) fchownSync(file, uid, gid);
      writeFileSync(file, `${JSON.stringify(value)}\n`);
      fsyncSync(file);
      publish(temporary, join(this.#path, name));
    } finally {
      closeSync(file);
      rmSync(temporary, { force: true });
    }
    syncDirectory(this.#path);
  }

  #damaged(name: string): Error {
    return new Error(
      `Cannot read ${join(this.#path, name)}: the file is damaged. Delete it, and run "wherry setup USER@HOST --role relay" again`,
    );
  }
}

/** If two processes create the key at the same time, both use the first. */
function linkUnlessPresent(from: string, to: string): void {
  try {
    linkSync(from, to);
  } catch (error) {
    if (!hasCode(error, "EEXIST")) throw error;
  }
}

function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function isEd25519PublicKey(base64: string): boolean {
  try {
    const key = createPublicKey({ key: Buffer.from(base64, "base64"), type: "spki", format: "der" });
    return key.asymmetricKeyType === "ed25519";
  } catch {
    return false;
  }
}

const hasCode = (error: unknown, code: string) => error instanceof Error && "code" in error && error.code === code;
