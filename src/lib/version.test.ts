import { expect, test } from "bun:test";
import { isOlderRelease, versionMetadata, wherryVersionFromKubeletVersion } from "./version.ts";

test("compares versions numerically, ignoring development suffixes", () => {
  expect(isOlderRelease("0.9.0+g1a2b3c4d", "0.10.0")).toBe(true);
  expect(isOlderRelease("1.0.0", "0.10.0")).toBe(false);
  expect(isOlderRelease("0.2.0-dev.20261226163500+g1a2b3c4d", "0.2.0")).toBe(false);
});

test.each(["0.1.0", "0.2.0+g1a2b3c4d", "0.2.0-dev.20261226163500+g1a2b3c4d.src.00ff00ff", "0.2.0-dev+src.00ff00ff"])(
  "%s round-trips through a valid kubeletVersion",
  (version) => {
    const kubeletVersion = `v1.35.0+${versionMetadata(version)}`;
    expect(kubeletVersion).toMatch(/^v1\.35\.0\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*$/);
    expect(wherryVersionFromKubeletVersion(kubeletVersion)).toBe(version);
  },
);
