import { expect, test } from "bun:test";
import { inOwnerWords } from "./owner_words.ts";

test.each([
  ["Deployment web: 0 of 1 pods ready: CrashLoopBackOff", "service web: 0 of 1 containers ready: it keeps exiting"],
  ["a pod is failing during the rollout", "a container is failing during the update"],
  ["no node has enough memory left for its pods", "no server has enough memory left for its containers"],
  ["the readiness probe of the container web is failing", "the health check of the container web is failing"],
])("rewrites %j", (text, expected) => {
  expect(inOwnerWords(text)).toBe(expected);
});

test.each([
  "the image node:20 of the container node does not exist",
  "the node-red service and the pod.example.com domain",
  "After you free the port, delete the pod web-1",
  "To end it now, run: wherry delete pod/release-1 -n shop",
])("leaves the names and commands in %j alone", (text) => {
  expect(inOwnerWords(text)).toBe(text);
});
