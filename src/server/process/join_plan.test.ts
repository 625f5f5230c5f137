import { expect, test } from "bun:test";
import { diskWith, unitFileText, unitPath } from "../../cluster/installation/disk.test_support.ts";
import { nodeService, type Settings } from "../../cluster/installation/service.ts";
import { describeError } from "../../env/log.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { planJoin } from "./join_plan.ts";

const caPem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
const token = formatJoinToken({ caSha256: caHash(caPem), id: "abcdef", secret: "0123456789abcdef" });
const flags = { server: "https://192.0.2.1:6443", token };
const installed = { [unitPath]: unitFileText() };
const member = { ...installed, "/var/lib/wherry/cluster-uid": "x", "/var/lib/wherry/pki/ca.crt": caPem };
const otherCluster = { ...member, "/var/lib/wherry/pki/ca.crt": caPem.replace("AAAA", "BBBB") };

async function plan(files: Record<string, string>, given: Settings = flags, isServiceActive = false) {
  const host = { kind: nodeService, executable: "/usr/local/bin/wherry", resolvePath: (path: string) => path };
  return planJoin({ ...host, disk: await diskWith(files), isServiceActive }, given).then(
    ({ hasJoined }) => (hasJoined ? "start the service" : "join"),
    describeError,
  );
}

test("a join continues where an earlier one stopped", async () => {
  expect(await plan(installed)).toBe("join");
  expect(await plan({ ...installed, "/etc/wherry/node": "/var/lib/wherry\n" })).toBe("join");
  expect(await plan({ ...member, "/var/lib/wherry/installation.json": '{"isSetupPending":true}' })).toBe("join");
  expect(await plan(member)).toBe("start the service");
  expect(await plan(member, flags, /* isServiceActive */ true)).toBe("start the service");
});

test("a host with another cluster does not join, whichever data directory is named", async () => {
  for (const given of [flags, { ...flags, "data-dir": "/srv/new" }])
    for (const isActive of [false, true])
      expect(await plan(otherCluster, given, isActive)).toContain("already has a cluster in /var/lib/wherry");
});

test("a join is rejected if the service would not run the node as it was asked for", async () => {
  expect(await plan({})).toContain("wherry.service is not installed");
  expect(await plan({ [unitPath]: unitFileText().replace("/usr/local", "/opt") })).toContain("runs /opt/bin/wherry");
  expect(await plan(installed, flags, /* isServiceActive */ true)).toContain("systemctl stop wherry.service");
  const withDirectory = { [unitPath]: unitFileText("up --data-dir /srv/a") };
  expect(await plan(withDirectory, { ...flags, "data-dir": "/srv/b" })).toContain("wherry.service uses /srv/a");
  expect(await plan(member, { ...flags, agent: "true" })).toContain("--agent cannot apply");
  expect(await plan(installed, { token })).toContain("--server is missing");
  expect(await plan(installed, { ...flags, token: token.slice(0, -1) })).toContain("--token is not a join token");
});
