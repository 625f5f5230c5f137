/** The rows of an app's scheduled commands. */
import {
  parseCommand,
  parseScheduledCommand,
  splitScheduleLine,
} from "../../../../apps/compose/syntax/command_line.ts";
import { Card } from "../../components.tsx";
import { cronOf, frequencies, scheduleWords, timingOf, weekdays } from "../../model/deploy/schedule_words.ts";
import { listOf, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, Select, ServiceSelect, Text } from "./controls.tsx";
import type { Editor, EditorProps } from "./editor.ts";
import { AddButton, Rows, rowsOf } from "./rows.tsx";
import { strings } from "./strings.ts";

const { schedules: texts } = strings;

function partsOf(key: string) {
  const at = key.indexOf("/");
  return { service: key.slice(0, Math.max(at, 0)), name: key.slice(at + 1) };
}

const keyOf = ({ service, name }: ReturnType<typeof partsOf>) => (service ? `${service}/` : "") + name.trim();
const daysOfEveryMonth = Array.from({ length: 28 }, (_, at) => `${at + 1}`);

async function editSchedule({ values, services, isDockerfileApp, onChange }: Editor, key?: string): Promise<void> {
  const all = listOf(values, "schedules");
  const { timeZone, schedule = "", command } = splitScheduleLine(all.get(key ?? "") ?? "0 3 * * *");
  const onlyService = !isDockerfileApp && services.length === 1 ? `${services[0]?.name}/` : "";
  const initial = { ...partsOf(key ?? onlyService), command, timeZone, ...timingOf(schedule) };
  const isAccepted = (name: string, cron: string) => typeof parseScheduledCommand(name, `${cron} a`) !== "string";
  const draft = await editRow({
    title: key ? initial.name : texts.add,
    isNew: key === undefined,
    initial,
    problemsOf: (draft) => ({
      name: isAccepted(draft.name.trim(), "@daily")
        ? keyOf(draft) !== key && all.has(keyOf(draft)) && strings.isListed(draft.name)
        : texts.badName,
      service: !isDockerfileApp && !draft.service && strings.chooseService,
      command: typeof parseCommand(draft.command) === "string" && texts.badCommand,
      time: draft.time === "" && texts.badTime,
      cron: (splitScheduleLine(cronOf(draft)).command !== "" || !isAccepted("a", cronOf(draft))) && texts.badCron,
    }),
    fields: (bind, { frequency }) => (
      <>
        <div class="fields">
          <Text label={texts.name} placeholder="cleanup" {...bind("name")} />
          {!isDockerfileApp && <ServiceSelect services={services} none={strings.choose} {...bind("service")} />}
        </div>
        <Text label={texts.command} placeholder="./cleanup" hint={texts.commandHint} {...bind("command")} />
        <div class="fields">
          <Select label={texts.frequency} options={Object.entries(frequencies)} {...bind("frequency")} />
          {frequency === "minutes" && (
            <Select label={texts.minutes} options={["2", "5", "10", "15", "20", "30"]} {...bind("minutes")} />
          )}
          {frequency === "weekly" && (
            <Select label={texts.day} options={Object.entries(weekdays)} {...bind("weekday")} />
          )}
          {frequency === "monthly" && <Select label={texts.day} options={daysOfEveryMonth} {...bind("day")} />}
          {frequency === "custom" && <Text label={texts.cron} hint={texts.cronHint} {...bind("cron")} />}
          {/daily|weekly|monthly/.test(frequency) && <Text label={texts.time} type="time" {...bind("time")} />}
          {frequency !== "minutes" && frequency !== "hourly" && (
            <Select label={texts.zone} options={["UTC", ...Intl.supportedValuesOf("timeZone")]} {...bind("timeZone")} />
          )}
        </div>
      </>
    ),
  });
  if (draft === undefined) return;
  const cron = cronOf(draft) === cronOf(initial) ? schedule : cronOf(draft);
  const line = `${draft.timeZone === "UTC" ? "" : `TZ=${draft.timeZone} `}${cron} ${draft.command.trim()}`;
  onChange(withEntry(values, "schedules", key ?? keyOf(draft), line, keyOf(draft)));
}

export function SchedulesCard({ editor }: EditorProps) {
  const rows = rowsOf(editor, "schedules", (key, line) => {
    const { service, name } = partsOf(key);
    const { timeZone, schedule = "", command } = splitScheduleLine(line);
    const detail = (
      <>
        {texts.when(scheduleWords(schedule, timeZone), service)} · <code>{command}</code>
      </>
    );
    return { name, detail, edit: () => editSchedule(editor, key) };
  });
  return (
    <Card title={texts.title} actions={<AddButton label={texts.add} onClick={() => editSchedule(editor)} />}>
      <Rows rows={rows} editor={editor} empty={texts.none} />
    </Card>
  );
}
