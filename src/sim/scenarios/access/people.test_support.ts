import { expect } from "bun:test";
import { type ApiRequest, bearer, send } from "../../api_requests.ts";
import type { Files } from "../../workloads/deploys/cluster.ts";
import type { Shop } from "../shop.test_support.ts";

/** A CI job with a secret in WHERRY_ACCESS, no kubeconfig, and a checkout that is not named after its app. */
export class Job {
  readonly #shop: Shop;
  readonly secret: string;
  static readonly #checkout = { host: "laptop", project: "repository" } as const;

  constructor(shop: Shop, secret: string) {
    this.#shop = shop;
    this.secret = secret;
  }

  static async invite(shop: Shop, line: string): Promise<Job> {
    const { code, stdout, stderr } = await shop.run(`invite ${line} --ci`);
    expect(code, stderr).toBe(0);
    expect(stdout).toMatch(/^wherry_\S+\n$/);
    return new Job(shop, stdout.trim());
  }

  checkOut(files: Files): Promise<void> {
    return this.#shop.cluster.writeProjectFiles(Job.#checkout, files);
  }

  run(line: string, killAfterMs = 600_000) {
    const environment = { WHERRY_ACCESS: this.secret, KUBECONFIG: "/absent" };
    return this.#shop.cluster.wherry(Job.#checkout, line.split(" "), killAfterMs, environment);
  }

  async mustRun(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(line);
    expect(code, `${line}: ${stdout}${stderr}`).toBe(0);
    return stdout + stderr;
  }

  async mustFail(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(line);
    expect(code, `${line}: ${stdout}${stderr}`).toBe(1);
    return stderr;
  }

  send(request: ApiRequest) {
    const { clock, node } = this.#shop.cluster;
    return send(clock, node, bearer(this.secret), request);
  }
}
