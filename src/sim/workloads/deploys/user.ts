/**
 * Simulates a user who deploys and removes a Compose project. The user has three ways to deploy: the command line, the
 * web console's HTTP route, and a Git source (a repository that the server deploys from). A hazard is a risk that stops
 * a command until the user confirms it with `--allow ID`.
 */
import { z } from "zod";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { parseReleases, type Release } from "../../../apps/model/releases/release.ts";
import type { Checkout, DeployCluster } from "./cluster.ts";
import { type EntryPoint, isOnNode, type Removal } from "./plan.ts";
import { filesOf, filesWithDotEnv, type Project, type ProjectSettings } from "./project.ts";
import type { Violations } from "./violations.ts";

const commandTimeoutMs = 15 * 60_000;

export interface Outcome {
  readonly status: "succeeded" | "failed" | "killed";
  readonly output: string;
  /** The IDs of the hazards that stopped the command. */
  readonly hazards: readonly string[];
  /** Whether the command ran with pruning, which removes services that are no longer in the Compose file. */
  readonly prunes?: boolean;
}

export interface AttemptOptions {
  /** The confirmed hazards. */
  readonly allow: readonly string[];
  readonly killAfterMs?: number | undefined;
}

/** The response to a deploy preview. */
const PreviewResponse = z.object({
  problem: z.string().optional(),
  message: z.string().optional(),
  preview: z
    .object({
      problems: z.array(z.string()),
      digest: z.string().optional(),
      hazards: z.array(z.object({ id: z.string() })).default([]),
    })
    .optional(),
});

const SourceAwaitingApproval = z.object({
  status: z.object({
    error: z.object({ commit: z.object({ id: z.string() }), hazards: z.array(z.object({ id: z.string() })) }),
  }),
});

const allowFlags = (ids: readonly string[]) => ids.flatMap((id) => ["--allow", id]);

/** Returns the hazard IDs that a command's output suggests passing to `--allow`. */
export const hazardsIn = (output: string) => [
  ...new Set([...output.matchAll(/--allow[ =]([a-z-]+:[^\s"]*[^\s".,;)])/g)].map(([, id = ""]) => id)),
];

export class User {
  readonly transcript: string[];
  /** The project's Git source, if any: its flags, and the commit that is waiting for approval. */
  source: { readonly flagsText: string; waitingCommit?: string | undefined } | undefined;
  readonly #cluster: DeployCluster;
  readonly #projectSettings: ProjectSettings;
  readonly #violations: Violations;
  /** The host on which the last deploy ran. Later commands run on the same host. */
  #host: Checkout["host"] = "node";

  constructor(cluster: DeployCluster, projectSettings: ProjectSettings, violations: Violations, transcript: string[]) {
    this.#cluster = cluster;
    this.#projectSettings = projectSettings;
    this.#violations = violations;
    this.transcript = transcript;
  }

  async deploy(project: Project, entry: EntryPoint, prunes: boolean, attempt: AttemptOptions): Promise<Outcome> {
    this.#host = isOnNode(entry) ? "node" : "laptop";
    if (entry === "route") return this.#deployViaRoute(project, prunes, attempt);
    if (entry === "git") return { ...(await this.#deployViaGit(project, prunes, attempt)), prunes };
    if (entry.endsWith("apply")) return this.run(project, ["apply", "-f", "compose.yaml"], attempt);
    const up = ["compose", "up", "-d", ...(project.services.some(({ build }) => build) ? ["--build"] : [])];
    const argv = [
      ...(entry.endsWith("deploy") ? ["deploy", "--name", this.#projectSettings.project] : up),
      ...(prunes ? ["--remove-orphans"] : []),
    ];
    return { ...(await this.run(project, argv, attempt)), prunes };
  }

  async remove(project: Project, { type, volumes }: Pick<Removal, "type" | "volumes">, attempt: AttemptOptions) {
    const command = type === "down" ? ["compose", "down", "--remove-orphans"] : ["delete", "-f", "compose.yaml"];
    const argv = [...command, ...(volumes ? ["--volumes"] : [])];
    const outcome = await this.run(project, argv, attempt);
    const namespace = outcome.status === "failed" ? /add -n ([\w-]+)/.exec(outcome.output)?.[1] : undefined;
    return namespace === undefined ? outcome : this.run(project, [...argv, "-n", namespace], attempt);
  }

  /**
   * Rolls back to the release `number`. The rollback also runs the release's Jobs, so that the test can check the
   * result in the same way as after a deploy.
   */
  async rollBack(number: number, prunes: boolean, { allow, killAfterMs }: AttemptOptions): Promise<Outcome> {
    const flags = ["--run-jobs", "--timeout", "0", ...(prunes ? ["--remove-orphans"] : []), ...allowFlags(allow)];
    return {
      ...(await this.#wherry(["rollback", this.#projectSettings.project, String(number), ...flags], killAfterMs)),
      prunes,
    };
  }

  /** The project's releases, newest first. Empty if the project is not found, or its name is ambiguous. */
  async releases(): Promise<Release[]> {
    const argv = ["releases", this.#projectSettings.project, "-o", "json"];
    const { code, stdout } = await this.#cluster.wherry(this.#checkout, argv, commandTimeoutMs);
    return code === 0 ? parseReleases(JSON.stringify(JSON.parse(stdout).items)) : [];
  }

  async removeSource(): Promise<void> {
    if (this.source === undefined) return;
    const { status, output } = await this.#wherry(["source", "remove", this.#sourceName]);
    if (status !== "succeeded") this.#violations.report("command-fails", output);
    this.source = undefined;
  }

  /** Runs a command in a directory with the project's files. */
  async run(project: Project, argv: readonly string[], { allow, killAfterMs }: AttemptOptions = { allow: [] }) {
    await this.#cluster.writeProjectFiles(this.#checkout, filesWithDotEnv(project, this.#projectSettings));
    return this.#wherry([...argv, ...allowFlags(allow)], killAfterMs);
  }

  get #checkout(): Checkout {
    return { host: this.#host, project: this.#projectSettings.project };
  }

  get #sourceName(): string {
    return this.#projectSettings.project.replaceAll("_", "-");
  }

  async #wherry(argv: readonly string[], killAfterMs?: number): Promise<Outcome> {
    const { code, stdout, stderr } = await this.#cluster.wherry(this.#checkout, argv, killAfterMs ?? commandTimeoutMs);
    const output = `${stdout}${stderr}`.trim();
    this.#addToTranscript(`${this.#host}$ wherry ${argv.join(" ")} (exit code ${code})`, output);
    if (code === 137 && killAfterMs === undefined) this.#violations.report("command-hangs", argv.join(" "));
    const status = code === 0 ? "succeeded" : code === 137 ? "killed" : "failed";
    return { status, output, hazards: status === "failed" ? hazardsIn(output) : [] };
  }

  #addToTranscript(title: string, output: string): void {
    const lines = output.split("\n").filter(Boolean);
    this.transcript.push(`    ${title}`, ...lines.map((line) => `      ${line}`));
  }

  /**
   * Runs `work`. If it is still running after `killAfterMs`, kills and restarts the simulated server. If the test runs
   * against a real server, `killAfterMs` is ignored, because that server is shared.
   */
  async #withServerKill(killAfterMs: number | undefined, work: () => Promise<Outcome>): Promise<Outcome> {
    const { simulated } = this.#cluster;
    if (killAfterMs === undefined || simulated === undefined) return work();
    const working = work().catch((error): Outcome => ({ status: "failed", output: String(error), hazards: [] }));
    const outcome = await Promise.race([working, this.#cluster.sleep(killAfterMs)]);
    if (outcome !== undefined) return outcome;
    this.transcript.push("    the server is killed, and starts again");
    await simulated.restartServer();
    return { ...(await working), status: "killed", hazards: [] };
  }

  async #deployViaRoute(
    project: Project,
    wantsPruning: boolean,
    { allow, killAfterMs }: AttemptOptions,
  ): Promise<Outcome> {
    const files = Object.entries(filesOf(project, this.#projectSettings)).map(([path, text]) => ({ path, text }));
    const variables = project.password === undefined ? {} : { PASSWORD: project.password };
    const prunes = wantsPruning;
    const request = () => ({
      files,
      variables,
      ...(allow.length > 0 ? { allow } : {}),
      ...(prunes ? { prune: true } : {}),
    });
    const requestPreview = async () =>
      PreviewResponse.parse(JSON.parse(await this.#cluster.post(`${deployPath}/preview`, request())));
    const { preview, problem, message } = await requestPreview();
    const title = `POST ${deployPath}`;
    if (preview === undefined || preview.problems.length > 0) {
      const output = preview?.problems.join("\n") ?? problem ?? message ?? "";
      const hazards = (preview?.hazards ?? []).map(({ id }) => id).filter((id) => !allow.includes(id));
      this.#addToTranscript(`${title}/preview ${hazards.join(" ")}`, output);
      return { status: "failed", output, hazards };
    }
    const body = { ...request(), digest: preview.digest };
    return this.#withServerKill(killAfterMs, async () => {
      const output = await this.#cluster.post(`${deployPath}/apply`, body);
      this.#addToTranscript(`${title}/apply prune=${prunes} ${allow.join(" ")}`, output);
      return { status: output.includes('"isOk":true') ? "succeeded" : "failed", output, hazards: [], prunes };
    });
  }

  async #deployViaGit(project: Project, prunes: boolean, { allow, killAfterMs }: AttemptOptions): Promise<Outcome> {
    const name = this.#sourceName;
    const variable = project.password === undefined ? "PASSWORD-" : `PASSWORD=${project.password}`;
    const flags = [prunes ? "--prune" : "--no-prune", "-e", variable];
    const flagsText = flags.join(" ");
    const { source } = this;
    const commit = source?.waitingCommit;
    const shouldApprove = commit !== undefined && allow.length > 0 && source?.flagsText === flagsText;
    const url = shouldApprove ? "" : await this.#cluster.push(name, filesOf(project, this.#projectSettings));
    let argv = ["source", "sync", name];
    if (shouldApprove) argv = ["source", "approve", name, commit];
    // Use a long polling interval, so that the test decides when a commit is applied.
    else if (source === undefined) argv = ["source", "add", url, "--interval", "24h", ...flags, ...allowFlags(allow)];
    else if (source.flagsText !== flagsText) argv = ["source", "set", name, ...flags, ...allowFlags(allow)];
    const outcome = await this.#withServerKill(killAfterMs, () => this.#wherry(argv));
    if (outcome.status === "succeeded") {
      this.source = { flagsText };
      return outcome;
    }
    const showResult = await this.#cluster.wherry(
      this.#checkout,
      ["source", "show", name, "-o", "json"],
      commandTimeoutMs,
    );
    if (showResult.stdout.trim() === "") return outcome;
    const waiting = SourceAwaitingApproval.safeParse(JSON.parse(showResult.stdout)).data?.status.error;
    // A failed `source set` may not have stored the flags, unless it got as far as asking for approval. If in doubt,
    // forget the flags, so that the next deploy sets them again.
    const areFlagsStored = argv[1] !== "set" || outcome.output.includes("source approve");
    this.source = { flagsText: areFlagsStored ? flagsText : "", waitingCommit: waiting?.commit.id };
    if (outcome.status === "killed" || outcome.hazards.length > 0) return outcome;
    return { ...outcome, hazards: waiting?.hazards.map(({ id }) => id) ?? [] };
  }
}
