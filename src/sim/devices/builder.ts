/**
 * Simulates BuildKit. The image depends only on the Dockerfile, its arguments and the files that it copies. Each
 * instruction must be on one line, and a multi-stage Dockerfile is treated as a single stage.
 *
 * - `FROM` fails if the image's name contains "missing".
 * - `RUN` supports `echo TEXT`, `cat /run/secrets/ID`, `sleep SECONDS`, `exit CODE`, `hang`, `allocate` (runs out of
 *   memory) and `crash` (the builder dies). Any other command succeeds, unless the context has `PROGRAM.fails`,
 *   whose text it then prints.
 * - `CMD` is a script for the simulated Docker daemon, such as `sim print oops exit 1`.
 * - `ARG`, `ENV`, `COPY`, `EXPOSE` and `VOLUME` work as in Docker, without quoting or patterns.
 */
import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { Builder, BuilderHost, BuildResult } from "../../apps/builds/node/builder.ts";
import { factsOfConfig } from "../../apps/builds/node/image_config.ts";
import { type BuildSpec, contextDirectory } from "../../apps/builds/protocol.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { readTar } from "../../lib/tar.ts";
import { idOfImage, imageArchive, type SimImage } from "./built_image.ts";

const stepMs = 100;
const hangMs = 86_400_000;
const ignoredInstructions = ["WORKDIR", "USER", "LABEL", "ENTRYPOINT", "HEALTHCHECK", "STOPSIGNAL"];

export interface RecordedBuild {
  readonly spec: BuildSpec;
  /** The text of each uploaded file, by its path in the archive, such as "context/index.html". */
  readonly files: ReadonlyMap<string, string>;
}

export class SimBuilderHost implements BuilderHost {
  /** The builds that have started, oldest first. */
  readonly builds: RecordedBuild[] = [];
  startCount = 0;
  readonly #clock: Clock;
  #builder: SimBuilder | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a builder has been started and not removed. */
  get hasBuilder(): boolean {
    return this.#builder?.removalController.signal.aborted === false;
  }

  /** Returns the reason why this host cannot build. A simulated host can always build. */
  async whyCannotBuild(): Promise<string | undefined> {
    return undefined;
  }

  async start(): Promise<Builder> {
    this.startCount++;
    await this.#builder?.remove();
    this.#builder = new SimBuilder(this.#clock, (build) => this.builds.push(build));
    return this.#builder;
  }
}

/** An error that BuildKit reports with the line of the Dockerfile. */
class InstructionError extends Error {}

/** What the instructions so far have produced. */
interface BuildState extends Omit<SimImage, "inputs"> {
  readonly inputs: unknown[];
  readonly args: Record<string, string>;
  readonly ports: string[];
}

class SimBuilder implements Builder {
  readonly removalController = new AbortController();
  readonly #clock: Clock;
  readonly #onBuild: (build: RecordedBuild) => void;
  readonly #files = new Map<string, string>();
  #result: SimImage | undefined;
  #wasOomKilled = false;

  constructor(clock: Clock, onBuild: (build: RecordedBuild) => void) {
    this.#clock = clock;
    this.#onBuild = onBuild;
  }

  async unpack(archive: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const { path, type, content } of readTar(archive))
      if (type === "file") this.#files.set(path, Buffer.concat(await Array.fromAsync(content)).toString());
  }

  ready(): Promise<void> {
    return this.#simulateWork(stepMs);
  }

  async imageDigest(): Promise<undefined> {}

  async imageTags(): Promise<string[]> {
    return [];
  }

  async removeImage(): Promise<void> {}

  async loadImage(archive: AsyncIterable<Uint8Array>): Promise<void> {
    await Array.fromAsync(archive);
  }

  async build(
    spec: BuildSpec,
    _logins: unknown,
    onOutput: (bytes: Uint8Array) => void,
  ): Promise<BuildResult | undefined> {
    this.#onBuild({ spec, files: this.#files });
    const state: BuildState = { inputs: [spec.target], args: {}, ports: [], command: [], environment: {}, volumes: [] };
    const lines = spec.dockerfile.split("\n");
    for (const [index, line] of lines.entries()) {
      const isContinuation = lines[index - 1]?.endsWith("\\") === true;
      if (isContinuation || /^\s*(#|$)/.test(line)) continue;
      const print = (text: string) => onOutput(Buffer.from(`#${index + 1} ${text}\n`));
      print(line.trim());
      try {
        await this.#execute(spec, state, line.trim(), print);
      } catch (error) {
        if (!(error instanceof InstructionError)) throw error;
        onOutput(Buffer.from(`Dockerfile:${index + 1}\nERROR: failed to solve: ${error.message}\n`));
        return undefined;
      }
    }
    const { command, environment, volumes, ports } = state;
    const inputs = createHash("sha256").update(JSON.stringify(state.inputs)).digest("hex");
    this.#result = { inputs, command, environment, volumes };
    // In an image config, Docker represents a set as an object whose values are empty objects.
    const toDockerSet = (keys: readonly string[]) => Object.fromEntries(keys.map((key) => [key, {}]));
    const declared = factsOfConfig({ ExposedPorts: toDockerSet(ports), Volumes: toDockerSet(volumes) });
    return { digest: idOfImage(this.#result), architecture: "amd64", sizeBytes: 1_000_000, ...declared };
  }

  async #execute(spec: BuildSpec, state: BuildState, line: string, print: (text: string) => void): Promise<void> {
    await this.#simulateWork(stepMs);
    const expanded = line.replace(/\$\{?(\w+)\}?/g, (_, name) => state.environment[name] ?? state.args[name] ?? "");
    const [instruction = "", ...operands] = expanded.split(/[\s"[\],]+/).filter((one) => !/^(--|$)/.test(one));
    const assignments = operands.map((operand) => operand.split("="));
    state.inputs.push(expanded);
    switch (instruction) {
      case "FROM":
        if (expanded.includes("missing"))
          throw new InstructionError(`failed to resolve source metadata for ${operands[0]}: not found`);
        break;
      case "RUN":
        await this.#run(spec, operands, print);
        break;
      case "COPY":
        state.inputs.push(this.#copiedFiles(spec, /--from=(\S+)/.exec(expanded)?.[1], operands.slice(0, -1)));
        break;
      case "ARG":
        for (const [name = "", value = ""] of assignments) state.args[name] = spec.args[name] ?? value;
        state.inputs.push({ ...state.args });
        break;
      case "ENV":
        for (const [name = "", value = ""] of assignments) state.environment[name] = value;
        break;
      case "EXPOSE":
        state.ports.push(...operands);
        break;
      case "VOLUME":
        state.volumes.push(...operands);
        break;
      case "CMD":
        state.command = operands;
        break;
      default:
        if (!ignoredInstructions.includes(instruction))
          throw new InstructionError(`unknown instruction: ${instruction}`);
    }
  }

  #copiedFiles({ contexts }: BuildSpec, from: string | undefined, sources: readonly string[]) {
    const index = contexts.findIndex(({ name, image }) => name === from && image === undefined);
    if (from !== undefined && index < 0) return [];
    const directory = contextDirectory(from === undefined ? undefined : index);
    return sources.flatMap((source) => {
      const files = [...this.#files].filter(([path]) => `${path}/`.startsWith(posix.join(directory, source, "/")));
      if (files.length === 0 && source !== ".") throw new InstructionError(`"/${source}": not found`);
      return files.sort();
    });
  }

  async #run({ secrets }: BuildSpec, command: readonly string[], print: (text: string) => void): Promise<void> {
    const [program, argument = ""] = command;
    const exitError = (code: string) =>
      new InstructionError(`process "${command.join(" ")}" did not complete successfully: exit code: ${code}`);
    if (program === "echo") print(command.slice(1).join(" "));
    else if (program === "cat") print(Buffer.from(secrets[posix.basename(argument)] ?? "", "base64").toString());
    else if (program === "sleep") await this.#simulateWork(1000 * Number(argument));
    else if (program === "hang") await this.#simulateWork(hangMs);
    else if (program === "exit" && argument !== "0") throw exitError(argument);
    else if (this.#files.has(`context/${program}.fails`)) {
      print(`0.1 ${this.#files.get(`context/${program}.fails`)}`);
      throw exitError("1");
    } else if (program === "crash") throw new Error("the builder's daemon has exited");
    else if (program === "allocate") {
      this.#wasOomKilled = true;
      throw exitError("137");
    }
  }

  async exportBuiltImage(): Promise<AsyncIterable<Uint8Array>> {
    await this.#simulateWork(stepMs);
    if (this.#result === undefined) throw new Error("nothing was built");
    return imageArchive("result:latest", this.#result);
  }

  async prune(): Promise<void> {}

  async wasOomKilled(): Promise<boolean> {
    return this.#wasOomKilled;
  }

  async remove(): Promise<void> {
    this.removalController.abort(new Error("the builder was removed"));
  }

  async #simulateWork(durationMs: number): Promise<void> {
    await sleep(this.#clock, durationMs, this.removalController.signal);
    this.removalController.signal.throwIfAborted();
  }
}
