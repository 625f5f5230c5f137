/** Tests who reads the output of `run`, and what becomes of a user's runs when their access ends. */
import { expect } from "bun:test";
import { historyPath } from "../../../wherry_api/cluster/event_history.ts";
import { composeFile, image, projectDir, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

scenario("a viewer gets no output of a run, and a user's runs end with their right to run", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("deploy");
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  const bob = await Job.invite(shop, "bob --app shop --role deploy");
  const viewer = await Job.invite(shop, "eve --app shop --role view");
  const crash = (text: string) => ["sim", "print", text, "exit", "3"];
  const container = { name: "main", image, terminationMessagePolicy: "FallbackToLogsOnError" };
  const spec = (text: string) => ({ restartPolicy: "Never", containers: [{ ...container, command: crash(text) }] });
  const generatedName = "web-5d9c7b6f84-x2x2x";
  await shop.mustRun(`compose run -d --name ${generatedName} web sim sleep 2000 print hunter2 exit 3`);
  await shop.mustRun(`run plain -n shop --image ${image} --overrides ${JSON.stringify({ spec: spec("hunter2") })}`);
  const body = { metadata: { name: "bare" }, spec: spec("no-run") };
  await bob.send({ method: "POST", path: "/api/v1/namespaces/shop/pods", body });
  await cluster.sleep(15_000);
  for (const pod of [generatedName, "plain"]) {
    expect(await bob.mustRun(`logs pod/${pod}`)).toContain("hunter2");
    for (const flags of ["", " --follow", " --previous"])
      expect(await viewer.mustFail(`logs pod/${pod}${flags}`)).toContain("was started with run");
  }
  expect(await viewer.mustRun("logs pod/bare")).toContain("no-run");
  expect(await bob.mustRun("get pod plain -o jsonpath={.status}")).toContain("hunter2");
  const [web] = (await shop.mustRun("get pods -n shop -l !compose.wherry.io/one-off -o name")).match(/web-\S+/) ?? [];
  const ephemeralContainers = [{ ...container, name: "look", command: crash("hunter2") }];
  const patch = JSON.stringify({ spec: { ephemeralContainers } });
  await shop.mustRun(`patch pod ${web} -n shop --subresource ephemeralcontainers -p ${patch}`);
  await cluster.sleep(5000);
  expect(await bob.mustRun(`logs pod/${web} -c look`)).toContain("hunter2");
  expect(await bob.mustRun(`get pod ${web} -o jsonpath={.status}`)).toContain("hunter2");
  expect(await viewer.mustFail(`logs pod/${web} -c look`)).toContain("or debug");
  await viewer.mustRun(`logs pod/${web}`);
  const history = `get --raw ${historyPath}?namespace=shop`;
  expect((await bob.mustRun(history)).match(/hunter2/g)).toHaveLength(2);
  for (const line of [history, "get pods -o json"]) expect(await viewer.mustRun(line)).toContain("no-run");
  for (const line of [history, "get pods -o json", "describe pods", "why pod/plain", "why shop", "status", "logs shop"])
    expect(JSON.stringify(await viewer.run(line)), line).not.toContain("hunter2");

  const wait = "sim sleep 86400000";
  await ada.checkOut(composeFile(service("web")));
  await shop.mustRun(`compose run -d --name of-owner web ${wait}`);
  await bob.mustRun(`compose run -d --name of-bob web ${wait}`);
  await ada.mustRun(`compose run -d --name of-ada -l wherry.io/started-by=bob web ${wait}`);
  await ada.mustRun(`run image-of-ada --labels a=b --image ${image} --command -- ${wait}`);
  await ada.mustRun("label pod of-ada compose.wherry.io/one-off-");
  for (const change of ["wherry.io/started-by-", "wherry.io/started-by=bob --overwrite"])
    expect(await ada.mustFail(`annotate pod of-ada ${change}`)).toContain("cannot be changed");
  await viewer.mustFail("logs pod/of-ada");
  const running = async () => {
    await cluster.sleep(10_000);
    return (await shop.mustRun("get pods -n shop -o name")).match(/of-\w+/g);
  };
  expect((await shop.mustRun("access revoke ada")).match(/[\w-]*of-\w+/g)).toEqual(["image-of-ada", "of-ada"]);
  await shop.mustRun("invite bob --app shop --role deploy --ci");
  expect(await running()).toEqual(["of-bob", "of-owner"]);
  expect(await shop.mustRun("invite bob --app shop --role view --ci --force")).toContain(
    "of-bob, which bob started with run",
  );
  expect(await running()).toEqual(["of-owner"]);
  await shop.mustRun("get pod bare -n shop");

  // Like a run from before the upgrade, the owner's `run --image` has no recorded starter.
  await shop.mustRun(`run of-nobody -n shop --image ${image} --command -- ${wait}`);
  await Job.invite(shop, "cem --app shop --role deploy --force");
  const dan = await Job.invite(shop, "dan --app shop --role deploy --force");
  expect(await shop.mustRun("access revoke eve")).not.toContain("of-nobody");
  expect((await shop.run("access revoke cem")).stderr.match(/delete pod \S+/g)).toEqual(["delete pod of-nobody"]);
  await dan.mustRun(`run of-dan --image ${image} --command -- ${wait}`);
  const removal = await shop.mustRun("remove shop --yes --volumes");
  expect(removal).toContain("of-dan, which dan started with run");
  expect(await running()).toEqual(["of-nobody"]);

  // What is left may be an invited user's, so it keeps its limits.
  const command = /limits stay.*run: wherry (delete -n shop pod\/of-nobody networkpolicy\/\S+)/.exec(removal)?.[1];
  expect(await shop.mustRun("get networkpolicies -n shop -o name")).toContain("limits");
  await shop.mustRun(`${command}`);
  expect(await shop.mustRun("get networkpolicies -n shop -o name")).not.toContain("limits");
});
