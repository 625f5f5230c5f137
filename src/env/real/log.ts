import type { Clock } from "../clock.ts";
import { describeError, type Log, type LogFields, type LogLevel } from "../log.ts";

const levelRank: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };

export interface LogOptions {
  readonly level: LogLevel;
  readonly format: "text" | "json";
  readonly clock: Clock;
  /** Writes one record. `line` has no trailing newline. */
  write(line: string): void;
}

/** Creates a log that writes each record as one line of text or JSON. Records below `options.level` are dropped. */
export function createLog(options: LogOptions, context: LogFields = {}): Log {
  const writeRecord = (level: LogLevel, message: string, fields: LogFields = {}): void => {
    if (levelRank[level] < levelRank[options.level]) return;
    const time = new Date(options.clock.now()).toISOString();
    const all = { ...context, ...fields };
    options.write(
      options.format === "json"
        ? JSON.stringify({ time, level, message, ...all }, (_, value) => toSerializable(value))
        : `${time} ${level.toUpperCase().padEnd(5)} ${message}${asText(all)}`,
    );
  };
  return {
    debug: (message, fields) => writeRecord("debug", message, fields),
    info: (message, fields) => writeRecord("info", message, fields),
    warn: (message, fields) => writeRecord("warn", message, fields),
    error: (message, fields) => writeRecord("error", message, fields),
    with: (fields) => createLog(options, { ...context, ...fields }),
  };
}

function toSerializable(value: unknown): unknown {
  if (value instanceof Error) return describeError(value);
  return typeof value === "bigint" ? value.toString() : value;
}

function asText(fields: LogFields): string {
  let text = "";
  for (const [key, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    const serializable = toSerializable(value);
    const formatted = typeof serializable === "string" ? serializable : (JSON.stringify(serializable) ?? "null");
    text += ` ${key}=${/^[^\s"=]+$/.test(formatted) ? formatted : JSON.stringify(formatted)}`;
  }
  return text;
}
