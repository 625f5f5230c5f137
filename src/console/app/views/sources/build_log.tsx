import { useEffect, useState } from "preact/hooks";
import type { BuildLogPage, SourceBuild } from "../../../../apps/sources/definition/source.ts";
import { ApiFailure, fetchJson } from "../../api.ts";
import { Card, Failure } from "../../components.tsx";
import { maxShownLogLength } from "../../model/log_lines.ts";
import { Badge } from "../../ui/index.ts";
import { LogText } from "../releases/log_text.tsx";
import { sourcePath } from "./source_api.ts";
import { ago, CommitLine } from "./source_parts.tsx";
import { strings } from "./strings.ts";

const tones = { running: "info", succeeded: "good", failed: "bad", cancelled: "neutral" } as const;
const pollIntervalMs = 700;
const idleIntervalMs = 3000;
const requestTimeoutMs = 15_000;

interface BuildCardProps {
  readonly source: string;
  readonly build: SourceBuild;
  readonly nowMs: number;
}

/**
 * Shows the latest build of a Git source, which may still be running. Pass the build's ID as `key`, so that a new build
 * resets the log.
 */
export function BuildCard({ source, build, nowMs }: BuildCardProps) {
  const { build: texts } = strings;
  const { state, commit, services, startedAt, retryAt } = build;
  const { text, failure } = useBuildLog(source, build.id);
  return (
    <Card title={texts.title} actions={<Badge tone={tones[state]}>{texts.states[state]}</Badge>}>
      <p class="release-title">
        <CommitLine commit={commit} />
        <small>
          {texts.started(services, ago(startedAt, nowMs))}{" "}
          {retryAt && texts.retry(new Date(retryAt).toLocaleTimeString())}
        </small>
      </p>
      <Failure failure={failure} />
      {text !== "" && <LogText label={texts.log} text={text} />}
    </Card>
  );
}

/** Shows the rehearsals, upgrades and release commands of a source that builds nothing, if it has had any. */
export function DeployLogCard({ source }: { readonly source: string }) {
  const { text, failure } = useBuildLog(source);
  if (text === "") return null;
  return (
    <Card title={strings.deployLog}>
      <Failure failure={failure} />
      <LogText label={strings.deployLog} text={text} />
    </Card>
  );
}

/** Follows the log of the build `id`, or else the source's only log. Every later deploy can add to it. */
function useBuildLog(source: string, id?: string) {
  const [text, setText] = useState("");
  const [failure, setFailure] = useState<ApiFailure>();
  useEffect(() => {
    let position = { build: "", offset: "0" };
    let isStopped = false;
    /** Reads the next part of the log. Returns the delay until the next poll. */
    const readMore = async () => {
      const path = `${sourcePath(source, "build-log")}?${new URLSearchParams(position)}`;
      const page = await fetchJson<BuildLogPage>(path, { signal: AbortSignal.timeout(requestTimeoutMs) });
      setFailure(undefined);
      if (isStopped || (id !== undefined && page.build !== id)) return idleIntervalMs;
      const isSameLog = page.build === position.build;
      position = { build: page.build, offset: String(page.offset) };
      setText((earlier) => ((isSameLog ? earlier : "") + page.text).slice(-maxShownLogLength));
      return page.isRunning || page.text !== "" ? pollIntervalMs : idleIntervalMs;
    };
    // Shows the error. Returns no delay if it is permanent. Status 0 means that there was no response.
    const handleError = (error: unknown) => {
      const cause = error instanceof ApiFailure ? error : new ApiFailure(0, String(error));
      // A viewer sees the build without its log.
      setFailure(cause.status === 403 ? undefined : cause);
      return cause.status === 0 || cause.status >= 429 ? pollIntervalMs : undefined;
    };
    const poll = async () => {
      const delayMs = isStopped ? undefined : await readMore().catch(handleError);
      if (delayMs !== undefined) setTimeout(poll, delayMs);
    };
    void poll();
    return () => {
      isStopped = true;
    };
  }, [source, id]);
  return { text, failure };
}
