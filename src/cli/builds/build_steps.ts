/** Reads BuildKit's plain progress, in which "#N" begins each line of step N. Pure. */

interface Step {
  readonly title: string;
  readonly output: string[];
  readonly startedAtMs: number;
  state: "running" | "done" | "cached" | "failed";
}

const maxOutputLines = 500;
const maxTitleLength = 70;
/** A step of BuildKit's own, or a FROM, is listed only if it takes this long. */
const minListedSeconds = 3;

const isInstruction = ({ title }: Step) => /^\[[^\]]*\d\/\d+\] (?!FROM )/.test(title);
const shortTitle = ({ title }: Step) =>
  title.length > maxTitleLength ? `${title.slice(0, maxTitleLength - 3)}...` : title;
const secondsText = (ms: number) => `${Math.round(ms / 1000)} s`;

/** The steps of one build. Its methods return the lines to print. */
export class BuildSteps {
  readonly #steps = new Map<string, Step>();
  /** The lines outside the steps, such as the builder's limits and the Dockerfile's lines around an error. */
  readonly #otherLines: string[] = [];
  readonly #name: string;
  readonly #startedAtMs: number;

  constructor(name: string, nowMs: number) {
    this.#name = name;
    this.#startedAtMs = nowMs;
  }

  read(line: string, nowMs: number): string[] {
    const [, id, text = ""] = /^#(\d+) (.*)$/.exec(line) ?? [];
    const warning = /^WARN(?:ING)?: (.*)/.exec(id === undefined ? line : text);
    if (warning) return [`Warning: ${warning[1]}`];
    if (id === undefined && line !== "") this.#otherLines.push(line);
    if (id === undefined || id === "0") return [];
    const step = this.#steps.get(id);
    if (step === undefined) this.#steps.set(id, { title: text, output: [], startedAtMs: nowMs, state: "running" });
    // BuildKit repeats the title when it returns to a step.
    if (step === undefined || text === step.title || text === "...") return [];
    const seconds = /^DONE ([\d.]+)s$/.exec(text)?.[1];
    if (seconds !== undefined) {
      const isListed = step.state === "running" && (isInstruction(step) || Number(seconds) >= minListedSeconds);
      if (step.state === "running") step.state = "done";
      const time = Number(seconds) < 1 ? "" : ` (${secondsText(Number(seconds) * 1000)})`;
      return isListed ? [`  ${shortTitle(step)}${time}`] : [];
    }
    if (text === "CACHED") step.state = "cached";
    else if (text.startsWith("ERROR")) step.state = "failed";
    else if (step.output.push(text.replace(/^\d+\.\d+( |$)/, "")) > maxOutputLines) step.output.shift();
    return [];
  }

  /** Describes the newest step that still runs, with its last output. */
  progress(nowMs: number): string {
    const step = [...this.#steps.values()].findLast(({ state }) => state === "running");
    if (step === undefined) return `  building for ${secondsText(nowMs - this.#startedAtMs)}`;
    const last = step.output.findLast((line) => line.trim() !== "");
    return `  running for ${secondsText(nowMs - step.startedAtMs)}: ${shortTitle(step)}${last ? ` | ${last}` : ""}`;
  }

  summary(nowMs: number): string {
    const cached = [...this.#steps.values()].filter((one) => one.state === "cached" && isInstruction(one)).length;
    const reuse = cached === 0 ? "" : `, with ${cached} cached step${cached === 1 ? "" : "s"}`;
    return `Built ${this.#name} in ${secondsText(nowMs - this.#startedAtMs)}${reuse}`;
  }

  /** If no step has failed by itself, as at the time limit, those that still ran are to blame. */
  failure(): string[] {
    const inState = (wanted: Step["state"]) => [...this.#steps.values()].filter(({ state }) => state === wanted);
    const hasFailedStep = inState("failed").length > 0;
    const steps = inState(hasFailedStep ? "failed" : "running");
    // buildx repeats the step's last lines between two rules, and the command's error repeats that of buildx.
    const others = this.#otherLines
      .join("\n")
      .replace(/^------$.*?^------$/gms, "")
      // The error has a failed step's line and whole command.
      .replace(/^Dockerfile:\d+\n-{20}$.*?^-{20}$/gms, (excerpt) => (hasFailedStep ? "" : excerpt))
      .split("\n");
    return [
      // The error names the builder's limit if that is the cause.
      ...others.filter((line) => line !== "" && !/^(ERROR: |Building on )/.test(line)),
      ...steps.flatMap((step) => [
        `  ${hasFailedStep ? shortTitle(step) : step.title}`,
        ...step.output.map((line) => `    ${line}`),
      ]),
    ];
  }
}
