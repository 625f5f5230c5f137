import type { Course, CourseWish, Outlook } from "../kinds/metrics/forecast.ts";

/** What the nodes noted in the last day, as server/console/ gathers it. */
export interface DiaryDesk {
  /** Of certificates in Secrets only those in namespaces where `maySeeSecrets`. */
  outlook(maySeeSecrets: (namespace: string) => boolean): Promise<Outlook>;
  course(wish: CourseWish): Promise<Course>;
}
