/**
 * Writes a release's three files of test/fixtures/releases with dist/wherry, which must be that release. A new cluster
 * gets the objects of the previous release's fixture, and is killed while it updates them. Needs root.
 */
import { copyFile, mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { previousRelease } from "../scripts/earlier_releases.ts";
import { eventually, must } from "./e2e/support/command.ts";
import { executable, NodeUnderTest } from "./e2e/support/node_under_test.ts";
import { fixtures, idleNode, passphraseEnv, readAll, recordedObjects } from "./e2e/support/release_fixture.ts";

const [commit = ""] = process.argv.slice(2);
if (!/^[0-9a-f]{7}$/.test(commit)) throw new Error("Usage: bun test/write_release_fixture.ts COMMIT (7 digits)");
if (!(await must(executable, ["version", "--client"])).includes(`+g${commit}`))
  throw new Error(`${executable} is not a build of ${commit}: check out that commit, and run ./scripts/build.sh`);
const pathOf = (extension: string) => join(fixtures, `${commit}.${extension}`);

const setByServer = { uid: undefined, resourceVersion: undefined, managedFields: undefined };
/** The others need these first. */
const isDefinition = ({ kind }: { kind: string }) => ["Namespace", "CustomResourceDefinition"].includes(kind);
/** A quota comes last, because it rejects new objects until a controller has counted the others. */
const stageOf = (object: { kind: string }) => (isDefinition(object) ? 0 : object.kind === "ResourceQuota" ? 2 : 1);

async function createObjects(node: NodeUnderTest): Promise<void> {
  const objects = await recordedObjects(previousRelease);
  for (const stage of [0, 1, 2]) {
    const items = objects
      .filter((object) => stageOf(object) === stage)
      .map((object) => ({ ...object, metadata: { ...object.metadata, ...setByServer } }));
    await node.mustWherry(["create", "-f", "-"], { input: JSON.stringify({ apiVersion: "v1", kind: "List", items }) });
    if (stage === 0) await node.mustWherry(["wait", "--for=condition=Established", "crd/boats.harbour.example.com"]);
  }
}

async function killDuringWrites(node: NodeUnderTest): Promise<void> {
  const writing = node.wherry(["annotate", "configmaps", "--all", "-n", "rel", "--overwrite", `touched=${commit}`]);
  const early = async () => (await node.request("/api/v1/namespaces/rel/configmaps/n100")).text();
  await eventually("the first updates", async () => (await early()).includes(commit));
  await node.stop("SIGKILL");
  await writing;
}

const node = await NodeUnderTest.start(idleNode);
try {
  await createObjects(node);
  await killDuringWrites(node);
  await must("tar", ["-C", node.dataDir, "-czf", pathOf("tar.gz"), "."]);
  await node.launch();
  const lines = (await readAll(node)).map((object) => `${JSON.stringify(object)}\n`);
  await writeFile(pathOf("jsonl.gz"), Bun.gzipSync(lines.join("")));
  const backups = join(node.directory, "backups");
  await mkdir(backups);
  await node.mustWherry(["backup", "now", "--to", backups, "--no-volumes"], { env: passphraseEnv });
  const archive = (await readdir(backups)).find((name) => name.endsWith(".tar.gz.age"));
  if (archive === undefined) throw new Error(`The backup wrote no archive to ${backups}`);
  await copyFile(join(backups, archive), pathOf("tar.gz.age"));
  console.log(`Wrote ${pathOf("*")}, with ${lines.length} objects`);
} finally {
  await node.stop("SIGTERM");
  await rm(node.directory, { recursive: true });
}
