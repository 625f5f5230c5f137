/** Runs docs/tutorials/first-site.md with real Wagtail, each of its two servers a SystemdHost. */
import { expect, test } from "bun:test";
import { runJourney } from "../real_apps/journeys/journey.ts";
import { wagtailJourney } from "../real_apps/journeys/wagtail.ts";

test("the tutorial leads from the package to a restored site", async () => {
  expect(await runJourney(wagtailJourney)).toBe(true);
}, 3_600_000);
