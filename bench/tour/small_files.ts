/** Saves the small files that an app has written outside its volumes, and restores them into a new volume. */
import { z } from "zod";
import { image } from "../whole_node/nodes.ts";
import { expectOutput, type Operation, watchSeconds } from "./operation.ts";
import type { TourServer } from "./server.ts";

const Listing = z.object({
  sets: z.array(
    z.object({ state: z.string(), files: z.array(z.object({ path: z.string(), digest: z.string().optional() })) }),
  ),
});

function writeProject(server: TourServer, volumes: readonly string[]): void {
  const web = { image, restart: "always", init: true, command: ["httpd", "-f"], volumes };
  const project = { services: { web }, volumes: volumes.length > 0 ? { uploads: {} } : {} };
  server.write("gallery", { "compose.yaml": JSON.stringify(project) });
}

/** Documents of 2 kB, each with other contents, and at most 1,000 in a directory. */
function writeOriginals(server: TourServer): void {
  for (let index = 0; index < server.sizes.files; index++)
    server.write(`originals/uploads/${Math.floor(index / 1000)}`, {
      [`${index}.pdf`]: `%PDF-1.7\n${crypto.getRandomValues(new Uint8Array(1000)).toHex()}`,
    });
}

async function fillContainer(server: TourServer): Promise<void> {
  writeOriginals(server);
  writeProject(server, []);
  await server.shell("wherry deploy gallery");
  const exec = `docker exec -i ${await server.containerOf("gallery", "web")}`;
  // What a container writes before Wherry has seen its open port does not count as data.
  const probe = `${exec} sh -c 'echo %PDF-1.7 >/probe.pdf'; wherry files gallery`;
  await server.until(probe, /document .*probe\.pdf/);
  await server.shell(`${exec} rm /probe.pdf; tar -c -C originals uploads | ${exec} tar -x -m -C /`);
  await server.sync();
}

async function savedCount(server: TourServer): Promise<number> {
  const { sets } = Listing.parse(JSON.parse(await server.shell("wherry files gallery -o json")));
  const saved = sets.filter(({ state }) => state === "saved").flatMap(({ files }) => files);
  return saved.filter(({ path, digest }) => path.startsWith("/uploads/") && digest !== undefined).length;
}

/** `stop` may return before the files are saved. */
async function stopAndSave(server: TourServer): Promise<string> {
  await server.shell("wherry stop gallery");
  const deadlineMs = performance.now() + 360_000;
  while (!(await server.shell("wherry files gallery")).includes("saved for")) {
    if (performance.now() > deadlineMs) throw new Error("the files of gallery were not saved within 6 minutes");
    await Bun.sleep(250);
  }
  return "";
}

const digestOfUploads = "find uploads -type f | sort | xargs sha256sum | sha256sum";
const copyTo = (directory: string) =>
  `mkdir ${directory}; tar -c -C originals uploads | tar -x -C ${directory}; sync --file-system ${directory}`;

export const smallFiles: readonly Operation[] = [
  {
    name: "files-save",
    title: "`stop APP`, until its files are saved",
    prepare: fillContainer,
    run: stopAndSave,
    check: async (server) => expectOutput(`${await savedCount(server)}`, RegExp(`^${server.sizes.files}$`)),
    floor: {
      title: "`compose stop`, `tar`, `sync`",
      prepare: (server) => server.shell("cd plain; docker-compose start; sync --file-system ."),
      run: (server) => server.shell(`(cd plain; docker-compose stop web); ${copyTo("saved")}`),
    },
  },
  {
    name: "files-restore",
    title: "`files APP --restore`",
    needs: "files-save",
    async prepare(server) {
      // Without --fresh, the deploy itself would put the files into the new volume.
      await server.shell("wherry start gallery; wherry restart gallery --fresh");
      writeProject(server, ["uploads:/uploads"]);
      await server.shell("wherry deploy gallery");
      expectOutput(await server.shell("wherry exec gallery -- find /uploads -type f | wc -l"), /^0\n/);
      await server.sync();
    },
    run: (server) => server.shell("wherry files gallery --restore --yes"),
    async check(server) {
      const restored = await server.shell(`wherry exec gallery -- sh -c 'cd /; ${digestOfUploads}'`);
      expectOutput(restored, await server.shell(`cd originals; export LC_ALL=C; ${digestOfUploads}`));
    },
    floor: {
      title: "`tar`, `sync`, `compose restart`",
      waitSeconds: watchSeconds,
      prepare: (server) => server.shell("cd plain; docker-compose start; sync --file-system ."),
      run: (server) => server.shell(`${copyTo("restored")}; cd plain; docker-compose restart web`),
    },
  },
];
