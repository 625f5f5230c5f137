import { Command } from "@commander-js/extra-typings";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { kindSlashName, readAnyList } from "../../../client/rest/object.ts";
import { watchEvents } from "../../../client/rest/watch.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Cli } from "../../cli.ts";
import { readEventHistory } from "../../client/event_history.ts";
import { eventAge, lastSeen } from "../../describe/events.ts";
import { UsageError } from "../../errors.ts";
import { allNamespacesOption, collect, outputOption, parseDurationMs } from "../../flags.ts";
import { parseObjectRef } from "../../objects/resource_args.ts";
import { asList, outputFormat } from "../../output/formats.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";

const eventTypes = ["Normal", "Warning"];

export function define(cli: Cli) {
  return new Command()
    .description("List recent events, oldest first")
    .option("--for <object>", "Show only events for this object, given as TYPE/NAME")
    .option("--types <types>", "Show only events of these types: Normal or Warning", collect)
    .option(
      "--since <duration>",
      "Show the events of this period, such as 3d, 12h or 30m, including those that have expired from the API",
      parseDurationWithDaysMs,
    )
    .option("-w, --watch", "Keep watching for new events")
    .option("--no-headers", "Do not print column headers")
    .addOption(allNamespacesOption)
    .addOption(outputOption)
    .addHelpText("after", "\nExamples:\n  wherry events --for pod/web\n  wherry events -A --since 3d --types Warning")
    .action(async (flags) => {
      const wantedTypes = (flags.types ?? []).flatMap((text) => text.split(","));
      if (wantedTypes.some((type) => !eventTypes.some((validType) => equalsIgnoreCase(validType, type))))
        throw new UsageError("valid --types are Normal or Warning");
      if (flags.for !== undefined && !flags.for.includes("/"))
        throw new UsageError("--for must be in resource/name form");
      const subject = flags.for === undefined ? undefined : parseObjectRef(cli.kinds, [flags.for], "events --for");
      if (flags.since !== undefined && flags.watch === true)
        throw new UsageError("--since and --watch cannot be used together");
      const format = await outputFormat(cli, flags);
      const { api, namespace } = await cli.session();
      const listNamespace = flags.allNamespaces === true ? undefined : namespace;
      const fieldSelector = subject && `involvedObject.kind=${subject.kind.kind},involvedObject.name=${subject.name}`;
      const matchesType = ({ type }: Observed<Event>) =>
        wantedTypes.length === 0 || wantedTypes.some((candidate) => equalsIgnoreCase(candidate, type ?? ""));
      const { items, resourceVersion } =
        flags.since === undefined
          ? await readAnyList(api, eventKind, listNamespace, { labelSelector: undefined, fieldSelector })
          : {
              items: await readEventHistory(api, listNamespace, cli.env.clock.now() - flags.since),
              resourceVersion: undefined,
            };
      const matchesSubject = ({ involvedObject: { kind, name } }: Observed<Event>) =>
        subject === undefined || (kind === subject.kind.kind && name === subject.name);
      // Safe cast: both the list and the history contain only Events.
      const events = (items as unknown as readonly Observed<Event>[]).filter(
        (candidate) => matchesType(candidate) && matchesSubject(candidate),
      );
      const sortedEvents = [...events].sort((a, b) =>
        lastSeen(a) < lastSeen(b) ? -1 : lastSeen(a) > lastSeen(b) ? 1 : 0,
      );
      const show = async (rows: readonly Observed<Event>[], isInitialList: boolean) => {
        const headers = isInitialList && flags.headers;
        if (format.type === "name")
          for (const { metadata } of rows) await cli.print(kindSlashName(eventKind, metadata.name));
        else if (format.type === "text")
          await cli.env.terminal.write(await format.render(isInitialList ? asList(rows) : (rows[0] ?? {})));
        else
          await cli.print(
            eventTable(rows, { headers, withNamespace: listNamespace === undefined, nowMs: cli.env.clock.now() }),
          );
      };
      if (sortedEvents.length > 0) await show(sortedEvents, true);
      else if (flags.watch !== true)
        await cli.warn(
          listNamespace === undefined ? "No events found." : `No events found in ${listNamespace} namespace.`,
        );
      if (flags.watch !== true) return;
      const watchQuery = query({ fieldSelector, resourceVersion });
      const changes = watchEvents(api, {
        method: "GET",
        path: resourcePath(eventKind, listNamespace),
        query: watchQuery,
      });
      for await (const { type, object } of changes) {
        // Safe cast: this is a watch on Events.
        const event = object as Observed<Event>;
        if ((type === "ADDED" || type === "MODIFIED") && matchesType(event)) await show([event], false);
      }
    });
}

/** Parses a duration. Also accepts days, which Kubernetes durations do not support. */
function parseDurationWithDaysMs(text: string): number {
  const [, days] = /^(\d+)d$/.exec(text) ?? [];
  return days === undefined ? parseDurationMs(text) : Number(days) * 86_400_000;
}

function equalsIgnoreCase(a: string, b: string): boolean {
  return a.toLowerCase() === b.toLowerCase();
}

function eventTable(
  events: readonly Observed<Event>[],
  options: { readonly headers: boolean; readonly withNamespace: boolean; readonly nowMs: number },
): string {
  const rows = events.map((event) => {
    const { involvedObject, metadata, reason = "", message = "" } = event;
    const cells = [eventAge(event, options.nowMs), event.type, reason, `${involvedObject.kind}/${involvedObject.name}`];
    return [...(options.withNamespace ? [metadata.namespace] : []), ...cells, message.trim()].join("\t");
  });
  const columnNames = [
    ...(options.withNamespace ? ["NAMESPACE"] : []),
    "LAST SEEN",
    "TYPE",
    "REASON",
    "OBJECT",
    "MESSAGE",
  ];
  return alignTabs([...(options.headers ? [columnNames.join("\t")] : []), ...rows].join("\n"), kubectlTableTabStops);
}
