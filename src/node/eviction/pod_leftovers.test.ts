import { expect, test } from "bun:test";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { removeRotatedLogs } from "./pod_leftovers.ts";

test("removes only the rotated logs of the cluster's own containers", async () => {
  const files = new SimPodFiles();
  const namesOf = (id: string) => [`${id}-json.log`, `${id}-json.log.1`, "config.v2.json"];
  for (const id of ["a", "b"]) {
    await files.makeDirectory(`/docker/containers/${id}`, 0o700);
    for (const name of namesOf(id)) await files.writeFile(`/docker/containers/${id}/${name}`, new Uint8Array(1), 0o600);
  }
  await removeRotatedLogs(files, "/docker", [{ id: "a" }]);
  expect(await files.list("/docker/containers/a")).toEqual(["a-json.log", "config.v2.json"]);
  expect(await files.list("/docker/containers/b")).toEqual(namesOf("b"));
});
