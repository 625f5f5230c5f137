/**
 * Repeats each successful command with Docker Compose, on a copy of the project, and compares the results. `ours` is
 * Wherry's side and `theirs` is Compose's.
 */
import type { ComposeRunner } from "./cluster.ts";
import { markerFile, readFromEachContainer, replicasOf } from "./markers.ts";
import type { Model } from "./model.ts";
import { type PublishedEndpoints, probeEndpoints } from "./observations.ts";
import { dataIdsByPath, filesWithDotEnv, type Project } from "./project.ts";

export class Comparison {
  readonly #model: Model;
  readonly #compose: ComposeRunner;

  constructor(model: Model, compose: ComposeRunner) {
    this.#model = model;
    this.#compose = compose;
  }

  /**
   * Runs the command with Compose, and returns whether it succeeded. Compose fails in some cases that Wherry handles,
   * such as when a service that was removed from the file still holds a port.
   */
  async run(project: Project, argv: readonly string[]): Promise<boolean> {
    const { cluster, user } = this.#model;
    const { settings } = this.#compose;
    await cluster.writeProjectFiles({ host: "node", project: settings.project }, filesWithDotEnv(project, settings));
    const { code, stderr } = await this.#compose.run(argv);
    const lastLine = code === 0 ? "" : `: ${stderr.trim().split("\n").at(-1)}`;
    user.transcript.push(`    $ docker compose ${argv.join(" ")} (exit code ${code})${lastLine}`);
    return code === 0;
  }

  /**
   * Checks that Wherry has every marker that Compose has. A marker is a file that the test writes to a volume to detect
   * data loss. Wherry may have extra markers, because it keeps more data. For example, `wherry compose down` keeps the
   * volumes that were created for an image's VOLUME instructions.
   */
  async compareMarkers(project: Project, isLossAllowed: (path: string) => boolean): Promise<void> {
    for (const { name, path, ours, theirs } of await this.#dataPaths(project)) {
      const file = `${path}/${markerFile}`;
      const [wherryMarkers, [marker]] = await Promise.all([
        readFromEachContainer(ours, file),
        readFromEachContainer(theirs, file),
      ]);
      if (marker && !wherryMarkers.includes(marker) && !isLossAllowed(path))
        this.#report(`${name} has ${marker} at ${path} under Compose, and [${wherryMarkers}] under Wherry`);
    }
  }

  /** Copies Wherry's markers to the Compose project, so that both sides start the next command with the same data. */
  async copyMarkers(project: Project): Promise<void> {
    for (const { path, ours, theirs } of await this.#dataPaths(project)) {
      const file = `${path}/${markerFile}`;
      const [marker = ""] = await readFromEachContainer(ours, file);
      for (const container of theirs) await container.write(file, marker);
    }
  }

  /**
   * Compares the published ports. Services that were removed from the Compose file are ignored, because after an
   * interrupted deploy they may still run under Wherry but not under Compose.
   */
  comparePorts(project: Project): Promise<void> {
    const { cluster } = this.#model;
    const names = project.services.map(({ name }) => name);
    const formatPorts = (found: PublishedEndpoints) =>
      [...found].filter(([key, name]) => /port/.test(key) && names.includes(name)).join("; ");
    return this.#model.eventually("differs-from-compose", async () => {
      const ours = formatPorts(await this.#model.publishedEndpoints());
      const theirs = formatPorts(await probeEndpoints(cluster, this.#compose.settings, []));
      return ours === theirs ? undefined : `Compose publishes [${theirs}], and Wherry [${ours}]`;
    });
  }

  async #dataPaths(project: Project) {
    const ours = await this.#model.containers();
    const theirs = await this.#model.cluster.containers(this.#compose.settings.project);
    return project.services.flatMap((service) => {
      const { name } = service;
      const replicas = { ours: replicasOf(ours, name), theirs: replicasOf(theirs, name) };
      return [...dataIdsByPath(project, service).keys()].map((path) => ({ name, path, ...replicas }));
    });
  }

  #report(message: string): void {
    this.#model.violations.report("differs-from-compose", message);
  }
}
