import { useEffect, useState } from "preact/hooks";
import type { BuildLogPage, SourceBuild } from "../../../../apps/sources/source.ts";
import { ApiFailure, fetchJson } from "../../api.ts";
import { Card, Failure } from "../../components.tsx";
import { maxShownLogLength } from "../../model/log_lines.ts";
import { Badge } from "../../ui/index.ts";
import { LogText } from "../releases/log_text.tsx";
import { sourcePath } from "./source_api.ts";
import { ago, CommitLine } from "./source_parts.tsx";
import { strings } from "./strings.ts";

const tones = { running: "info", succeeded: "good", failed: "bad", cancelled: "neutral" } as const;
const [pollIntervalMs, requestTimeoutMs] = [700, 15_000];

interface BuildCardProps {
  readonly source: string;
  readonly build: SourceBuild;
  readonly nowMs: number;
  /** A release command adds to the log during an apply. */
  readonly isApplying: boolean;
}

/**
 * Shows the latest build of a Git source, which may still be running. Pass the build's ID as `key`, so that a new build
 * resets the log.
 */
export function BuildCard({ source, build, nowMs, isApplying }: BuildCardProps) {
  const { build: texts } = strings;
  const { state, commit, services, startedAt, retryAt } = build;
  const { text, failure } = useBuildLog(source, build, isApplying);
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

/** Follows the build's log until the build has ended. */
function useBuildLog(source: string, { id, state }: SourceBuild, isApplying: boolean) {
  const [log, setLog] = useState({ text: "", offset: 0 });
  const [failure, setFailure] = useState<ApiFailure>();
  useEffect(() => {
    let { text, offset } = log;
    let isStopped = false;
    /** Reads the next part of the log. Returns true if polling should continue. */
    const readMore = async () => {
      const path = `${sourcePath(source, "build-log")}?build=${encodeURIComponent(id)}&offset=${offset}`;
      const page = await fetchJson<BuildLogPage>(path, { signal: AbortSignal.timeout(requestTimeoutMs) });
      setFailure(undefined);
      if (isStopped || page.build !== id) return state === "running";
      [text, offset] = [(text + page.text).slice(-maxShownLogLength), page.offset];
      setLog({ text, offset });
      return page.isRunning || page.text !== "";
    };
    // Shows the error. Returns true if polling should continue. Status 0 means that there was no response.
    const handleError = (error: unknown) => {
      const cause = error instanceof ApiFailure ? error : new ApiFailure(0, String(error));
      setFailure(cause);
      return cause.status === 0 || cause.status >= 429;
    };
    const poll = async () => {
      if (!isStopped && (await readMore().catch(handleError))) setTimeout(poll, pollIntervalMs);
    };
    void poll();
    return () => {
      isStopped = true;
    };
  }, [state, isApplying]);
  return { text: log.text, failure };
}
