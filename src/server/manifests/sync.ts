/** Applies the units that have changed, and retries those that have failed. See DESIGN.md. */
import { createHmac } from "node:crypto";
import { posix } from "node:path";
import { buildKustomization } from "../../apps/load/read/kustomize.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import { looksLikeComposeFile } from "../../apps/model/api/text.ts";
import type { ParsedObject, Reader } from "../../apps/model/deploy_input.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { CommandRunner } from "../../env/command_runner.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { goJson } from "../../lib/json/go_json.ts";
import type { ManifestOutcome } from "../../wherry_api/cluster/manifests_report.ts";
import { type ApplyOutcome, applyUnits, isBareNamespace } from "./apply_units.ts";
import { readDirectory } from "./read_directory.ts";
import { isKustomizationFile, type Unit, unitsOf } from "./units.ts";

interface SyncOptions extends Pick<Env, "clock" | "disk" | "log"> {
  readonly api: RestClient;
  readonly commandRunner: CommandRunner;
  readonly read: Reader | undefined;
  readonly directory: string;
  readonly digestKey: string;
}

interface UnitState {
  readonly path: string;
  readonly digest: string;
  /** In monotonic time. Infinite once the unit is applied. */
  dueAtMs: number;
  failures: number;
  /** Kept only until they are applied. */
  objects?: readonly ParsedObject[] | undefined;
  /** The digest of each object that the unit defines. */
  definitions?: ReadonlyMap<string, string>;
  /** Of the previous version, until this one has been tried. */
  outcome?: ManifestOutcome | undefined;
}

const maxRetryMs = 15_000;
/** Parsing starts a process, and rarely succeeds unless a file has changed. */
const maxParseRetryMs = 60_000;
const maxMessageLength = 600;

const shorten = (text: string | undefined) => text?.replace(/\s*\n\s*/g, " ").slice(0, maxMessageLength);

export class ManifestsSync {
  readonly #options: SyncOptions;
  #states = new Map<string, UnitState>();

  constructor(options: SyncOptions) {
    this.#options = options;
  }

  /**
   * A changed unit is applied by the next call that finds it unchanged, because a file may be half written. Until then,
   * `isSettled` is false. Throws if the directory cannot be read.
   */
  async run(): Promise<{ readonly outcomes: ManifestOutcome[]; readonly isSettled: boolean }> {
    const { clock, disk, directory } = this.#options;
    const units = unitsOf(await readDirectory(disk, directory));
    const previous = this.#states;
    this.#states = new Map();
    const due = new Map<UnitState, Unit>();
    let isSettled = true;
    for (const unit of units) {
      const { path } = unit;
      const state = previous.get(path);
      const digest = this.#digestOf(unit.fingerprint);
      if (state?.digest === digest) {
        this.#states.set(path, state);
        if (state.dueAtMs <= clock.monotonicMs()) due.set(state, unit);
      } else {
        this.#states.set(path, {
          path,
          digest,
          dueAtMs: Number.NEGATIVE_INFINITY,
          failures: 0,
          outcome: state?.outcome,
        });
        isSettled = false;
      }
    }
    for (const [state, unit] of due)
      try {
        state.objects ??= await this.#parse(unit);
        state.definitions = this.#definitionsOf(state.objects);
      } catch (error) {
        this.#record(state, { error: describeError(error) });
      }
    const toApply = new Map<UnitState, readonly ParsedObject[]>();
    for (const state of due.keys()) {
      const conflict = this.#conflictOf(state);
      if (conflict !== undefined) this.#record(state, { error: conflict });
      else if (state.objects !== undefined) toApply.set(state, state.objects);
    }
    for (const [state, outcome] of await applyUnits(this.#options, toApply)) this.#record(state, outcome);
    return { outcomes: [...this.#states.values()].flatMap(({ outcome }) => outcome ?? []), isSettled };
  }

  #digestOf(text: string): string {
    return createHmac("sha256", this.#options.digestKey).update(`wherry manifests\n${text}`).digest("hex").slice(0, 16);
  }

  async #parse({ path, file }: Unit): Promise<readonly ParsedObject[]> {
    const { commandRunner, directory, read = readInThisProcess } = this.#options;
    if (file.bytes === undefined) throw new Error(file.problem);
    const isBuilt = isKustomizationFile(path);
    const bytes = isBuilt
      ? (await buildKustomization(commandRunner, posix.join(directory, posix.dirname(path)))).yaml
      : file.bytes;
    const text = new TextDecoder().decode(bytes);
    if (text.split("\n").every((line) => /^(#.*|---(\s+#.*)?)?$/.test(line.trim()))) return [];
    if (looksLikeComposeFile(text)) throw new Error('it is a Compose file: deploy it with "wherry compose up"');
    const { problem, objects } = await read({ files: new Map([[path, { bytes }]]), paths: [path], type: "manifests" });
    if (problem !== undefined) throw new Error(problem);
    // The line numbers of Kustomize's output match no file.
    return isBuilt ? objects.map(({ source, object }) => ({ source, object })) : objects;
  }

  #definitionsOf(objects: readonly ParsedObject[]): Map<string, string> {
    const definitions = new Map<string, string>();
    for (const { object } of objects.filter((one) => !isBareNamespace(one.object))) {
      const { apiVersion = "", kind, metadata } = object;
      const group = apiVersion.includes("/") ? `.${apiVersion.split("/")[0]}` : "";
      const key = `${kind}${group} ${metadata?.namespace || "default"}/${metadata?.name}`;
      definitions.set(key, this.#digestOf(goJson(object)));
    }
    return definitions;
  }

  /** Two versions of an object would replace each other, depending on which file was saved last. */
  #conflictOf({ definitions }: UnitState): string | undefined {
    for (const [key, digest] of definitions ?? [])
      for (const other of this.#states.values())
        if ((other.definitions?.get(key) ?? digest) !== digest)
          return `${other.path} defines ${key.replace(" default/", " ")} differently: remove one of the two`;
    return undefined;
  }

  #record(state: UnitState, outcome: ApplyOutcome): void {
    const { clock, log } = this.#options;
    const { path, digest } = state;
    const error = shorten(outcome.error);
    const warning = shorten(outcome.warning);
    if (error === undefined) {
      log.info("applied a manifest", { path, objects: state.objects?.length ?? 0 });
      state.objects = undefined;
      state.dueAtMs = Number.POSITIVE_INFINITY;
    } else {
      if (error !== state.outcome?.error) log.warn("cannot apply a manifest; retrying", { path, error });
      const maxDelayMs = state.objects === undefined ? maxParseRetryMs : maxRetryMs;
      state.dueAtMs = clock.monotonicMs() + Math.min(1000 * 2 ** state.failures++, maxDelayMs);
    }
    state.outcome = { path, digest, error, warning };
  }
}
