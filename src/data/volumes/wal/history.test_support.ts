/** A database's history by the hour. The segment of an hour is closed then, by the flush of that hour's base. */
import { rfc3339 } from "../../../env/clock.ts";
import { backupName } from "../../backup/names.ts";
import type { Segment } from "./archive.ts";
import type { Base } from "./periods.ts";

export const startMs = Date.parse("2027-01-01T00:00:00Z");
export const hourMs = 3_600_000;
export const timeAt = (hour: number) => rfc3339(startMs + hour * hourMs);
export const segmentName = (hour: number) => `00000001${hour.toString(16).toUpperCase().padStart(16, "0")}`;

export const segmentAt = (hour: number, series = "a"): Segment => ({
  series,
  name: segmentName(hour),
  timeMs: startMs + hour * hourMs,
  digest: "same",
});

export const baseAt = (hour: number, { series = "a", isExtra = false } = {}): Base => ({
  backup: backupName(startMs + hour * hourMs, { cluster: "0123abcd", writer: "4567cdef", isExtra }),
  entry: { id: "claim/shop/data", kind: "claim", title: "volume shop/data", group: "g", excludes: [] },
  wal: {
    database: "shop/db",
    series,
    segment: segmentName(hour - 1),
    capturedAt: timeAt(hour),
    image: "postgres",
    dataPath: "",
    user: "app",
  },
});
