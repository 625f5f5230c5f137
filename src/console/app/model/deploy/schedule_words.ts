/** Converts between a cron schedule and the presets that the console offers. The functions here are pure. */

export const frequencies = {
  minutes: "Every few minutes",
  hourly: "Every hour",
  daily: "Every day",
  weekly: "Every week",
  monthly: "Every month",
  custom: "Custom (cron)",
};
export const weekdays = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

export interface Timing {
  readonly frequency: string;
  readonly minutes: string;
  /** HH:MM */
  readonly time: string;
  readonly weekday: string;
  readonly day: string;
  readonly cron: string;
}

const aliases = new Map([
  ["@hourly", "0 * * * *"],
  ["@daily", "0 0 * * *"],
  ["@midnight", "0 0 * * *"],
  ["@weekly", "0 0 * * 0"],
  ["@monthly", "0 0 1 * *"],
]);

/** A schedule that no preset expresses exactly is "custom". */
export function timingOf(cron: string): Timing {
  const timing = { frequency: "custom", minutes: "15", time: "03:00", weekday: "1", day: "1", cron };
  const fields = aliases.get(cron) ?? cron;
  if (fields === "0 * * * *") return { ...timing, frequency: "hourly" };
  const minutes = /^\*\/(2|5|10|15|20|30) \* \* \* \*$/.exec(fields)?.[1];
  if (minutes) return { ...timing, frequency: "minutes", minutes };
  const [, minute, hour, day, weekday] =
    /^(\d\d?) (\d\d?) (?:\* \* \*|(\d\d?) \* \*|\* \* ([0-6]))$/.exec(fields) ?? [];
  if (!minute || !hour) return timing;
  const time = `${hour.padStart(2, "0")}:${minute.padStart(2, "0")}`;
  if (day) return { ...timing, frequency: "monthly", time, day };
  return weekday ? { ...timing, frequency: "weekly", time, weekday } : { ...timing, frequency: "daily", time };
}

export function cronOf({ frequency, minutes, time, weekday, day, cron }: Timing): string {
  if (frequency === "custom") return cron.trim();
  if (frequency === "minutes") return `*/${minutes} * * * *`;
  if (frequency === "hourly") return "0 * * * *";
  const [hour, minute] = time.split(":").map(Number);
  return `${minute} ${hour} ${frequency === "monthly" ? day : "*"} * ${frequency === "weekly" ? weekday : "*"}`;
}

export function scheduleWords(cron: string, timeZone: string): string {
  const { frequency, minutes, time, weekday, day } = timingOf(cron);
  if (frequency === "custom") return `On the cron schedule ${cron} (${timeZone})`;
  if (frequency === "minutes") return `Every ${minutes} minutes`;
  if (frequency === "hourly") return frequencies.hourly;
  const days =
    frequency === "weekly" ? weekdays[Number(weekday)] : frequency === "daily" ? "day" : `month on day ${day}`;
  return `Every ${days} at ${time} (${timeZone})`;
}
