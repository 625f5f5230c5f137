/** A real S3-compatible store, SeaweedFS. `weed` is null unless it or micromamba is on the PATH. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AwsV4Signer } from "aws4fetch";
import { optionalCondaProgram } from "../../../scripts/conda_forge.ts";
import type { S3Access } from "../../../src/data/backup/s3.ts";
import { freePort } from "../../../src/env/real/real.test_support.ts";
import { eventually, must } from "./command.ts";

export const weed = Bun.which("weed") ?? optionalCondaProgram("weed", "seaweedfs");

const keys = { accessKeyId: "harbour", secretAccessKey: "a secret of the test" };

export class S3Server {
  readonly access: S3Access;
  readonly #directory: string;
  readonly #prefix: readonly string[];
  readonly #process: Bun.Subprocess;

  private constructor(endpoint: string, directory: string, prefix: readonly string[], process: Bun.Subprocess) {
    this.access = { endpoint, region: "us-east-1", ...keys };
    this.#directory = directory;
    this.#prefix = prefix;
    this.#process = process;
  }

  /**
   * Listens on loopback, or on an address in a network namespace. It does not wait until the server is ready. With
   * `keptIn`, it has its files there, and outlives this process.
   */
  static async start(network?: { namespace: string; address: string; keptIn?: string }): Promise<S3Server> {
    const directory = await mkdtemp(join(network?.keptIn ?? tmpdir(), "wherry-bucket-"));
    const credentials = [{ accessKey: keys.accessKeyId, secretKey: keys.secretAccessKey }];
    const identities = [{ name: "test", credentials, actions: ["Admin", "Read", "Write", "List"] }];
    await writeFile(join(directory, "s3.json"), JSON.stringify({ identities }));
    const address = network?.address ?? "127.0.0.1";
    const port = await freePort();
    const flags = [`-dir=${directory}`, `-ip=${address}`, `-ip.bind=${address}`, "-volume.max=20"];
    flags.push("-s3", `-s3.config=${directory}/s3.json`);
    for (const name of ["master", "volume", "filer", "s3"])
      flags.push(`-${name}.port=${name === "s3" ? port : await freePort()}`, `-${name}.port.grpc=${await freePort()}`);
    const prefix = network === undefined ? [] : ["nsenter", `--net=/var/run/netns/${network.namespace}`];
    const process = Bun.spawn([...prefix, weed ?? "", "server", ...flags], { stdout: "ignore", stderr: "ignore" });
    if (network?.keptIn !== undefined) process.unref();
    return new S3Server(`http://${address}:${port}`, directory, prefix, process);
  }

  /** The variables with which Wherry's commands reach this server. */
  get variables(): Record<string, string> {
    return {
      AWS_ENDPOINT_URL: this.access.endpoint,
      AWS_ACCESS_KEY_ID: keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    };
  }

  /** Waits until the server is ready. */
  async createBucket(name: string): Promise<void> {
    const { endpoint, region } = this.access;
    const url = `${endpoint}/${name}`;
    const { headers } = await new AwsV4Signer({ ...keys, region, service: "s3", method: "PUT", url }).sign();
    const flags = [...headers].flatMap(([header, value]) => ["-H", `${header}: ${value}`]);
    const curl = ["curl", "-fsS", "--noproxy", "*", "--retry", "3", "--retry-connrefused", "-X", "PUT", ...flags, url];
    await eventually("the S3 server", () => must("env", [...this.#prefix, ...curl]), 120_000);
  }

  async stop(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.#process.exited;
    await rm(this.#directory, { recursive: true, force: true });
  }
}
