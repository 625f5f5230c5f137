import { expect, test } from "bun:test";
import { legacyTextForOwner } from "./legacy_text.ts";

test.each([
  [
    "Deployment web: 0 of 1 pods ready: ImagePullBackOff",
    "service web: 0 of 1 containers ready: its image cannot be pulled",
  ],
  ["the data of the PVC shop/db is on the node n2", "the data of the volume shop/db is on the server n2"],
  ["service web: the node:20 image has crashed", "service web: the node:20 image has crashed"],
])("an earlier release's %j is told in the owner's words", (text, expected) =>
  expect(legacyTextForOwner(text)).toBe(expected),
);
