/** The applications, and the edits with which their owner follows docs/guides/replication.md. */
import { gitea } from "../apps/gitea.ts";
import { wagtail } from "../apps/wagtail.ts";
import type { Owner } from "../owner.ts";
import type { RealApp } from "../real_app.ts";

export interface Site {
  readonly app: RealApp;
  /** Puts all of the app's data into replicated volumes with automatic failover. */
  replicate(owner: Owner): Promise<void>;
}

/** Each app has two: its database and its files. */
export const volumesPerSite = 2;

const volumes = (...names: string[]) =>
  names.map((name) => `  ${name}:\n    driver_opts: {class: replicated, size: 1G, failover: "true"}\n`).join("");

export const sites: readonly Site[] = [
  {
    app: gitea,
    async replicate(owner) {
      await owner.replace("compose.yaml", "./gitea:", "data:");
      await owner.replace("compose.yaml", "./postgres:", "db:");
      await owner.replace("compose.yaml", "services:\n", `volumes:\n${volumes("data", "db")}\nservices:\n`);
    },
  },
  {
    app: wagtail,
    replicate: (owner) => owner.replace("compose.yaml", "  media:\n  db:\n", volumes("media", "db")),
  },
];
