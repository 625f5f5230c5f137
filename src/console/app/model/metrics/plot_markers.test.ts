import { expect, test } from "bun:test";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { plotMarkersOf } from "./plot_markers.ts";

const atHour = (hour: number) => `2026-01-01T0${hour}:00:00Z`;
const revision = (name: string, number: number, hour: number) => ({
  name,
  number,
  createdAt: atHour(hour),
  images: ["r.io/web:1"],
  cause: undefined,
  template: {},
});
const event = (hour: number, rest: object) =>
  ({ metadata: { creationTimestamp: atHour(hour) }, lastTimestamp: atHour(hour), ...rest }) as Observed<Event>;

test("rollouts, rollbacks and warnings are marked at the time when they happened", () => {
  const events = [
    event(4, { message: "Scaled up replica set web-a from 0 to 1" }),
    event(3, { type: "Warning", reason: "BackOff" }),
    event(2, { message: "Scaled up replica set web-b from 0 to 1" }),
  ];
  const markers = plotMarkersOf([revision("web-a", 3, 1), revision("web-b", 2, 2)], events);
  expect(markers.map(({ atMs, text }) => `${new Date(atMs).getUTCHours()} ${text}`)).toEqual([
    "4 rollback to revision 3 (web:1)",
    "3 BackOff",
    "2 revision 2 (web:1)",
    "1 revision 3 (web:1)",
  ]);
});
