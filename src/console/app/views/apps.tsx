import { useState } from "preact/hooks";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { Cluster } from "../cluster.ts";
import { Age, Health, Search, useFirst } from "../components.tsx";
import { linkTo, usePolled } from "../hooks.ts";
import type { App } from "../model/apps.ts";
import { pathOf } from "../model/paths.ts";
import { cpuText, type UsageOfPod, usageOf } from "../model/usage.ts";
import { strings } from "../strings.ts";

interface AppsProps {
  readonly cluster: Cluster;
  readonly namespace: string | undefined;
  readonly nowMs: number;
}

export function Apps({ cluster, namespace, nowMs }: AppsProps) {
  const [filter, setFilter] = useState("");
  const metrics = usePolled<{ readonly items: readonly UsageOfPod[] }>(
    pathOf("metrics.k8s.io/v1beta1", "pods", namespace),
    15_000,
  );
  const used = new Map(
    metrics.value?.items.map(({ metadata, containers }) => [
      `${metadata.namespace}/${metadata.name}`,
      containers.map(({ usage }) => usage),
    ]),
  );
  const all = cluster.apps;
  const [apps, more] = useFirst(
    all.filter((app) => textOf(app).includes(filter.trim().toLowerCase())),
    100,
  );
  if (cluster.failure !== undefined && all.length === 0) return null;
  if (cluster.loaded && all.length === 0) return <p class="empty">{strings.apps.none}</p>;
  return (
    <>
      <div class="bar">
        <Search name={strings.apps.filter} value={filter} set={setFilter} />
      </div>
      <table class="apps">
        <thead>
          <tr>
            <th>{strings.apps.name}</th>
            <th>{strings.apps.pods}</th>
            <th>{strings.apps.version}</th>
            <th>{strings.apps.address}</th>
            <th class="number">{strings.apps.cpu}</th>
            <th class="number">{strings.apps.memory}</th>
            <th class="number">{strings.apps.age}</th>
          </tr>
        </thead>
        <tbody>
          {apps.map((app) => (
            <Row
              key={app.uid}
              app={app}
              nowMs={nowMs}
              usage={usageOf(
                app.pods.flatMap(({ metadata }) => used.get(`${metadata.namespace}/${metadata.name}`) ?? []),
              )}
            />
          ))}
        </tbody>
      </table>
      {more}
    </>
  );
}

function textOf({ name, namespace, images, addresses }: App): string {
  return [name, namespace, ...images, ...addresses.map(({ text }) => text)].join(" ").toLowerCase();
}

interface RowProps {
  readonly app: App;
  readonly nowMs: number;
  readonly usage: ReturnType<typeof usageOf>;
}

function Row({ app, nowMs, usage }: RowProps) {
  return (
    <tr>
      <td>
        <a href={linkTo("app", app.namespace, app.word, app.name)}>{app.name}</a>
        <small>{app.namespace}</small>
      </td>
      <td data-name={strings.apps.pods}>
        <Health health={app.health} /> {app.ready}/{app.wanted}
      </td>
      <td data-name={strings.apps.version}>{app.images.join(", ")}</td>
      <td data-name={strings.apps.address}>
        <Addresses app={app} most={2} />
      </td>
      <td class="number" data-name={strings.apps.cpu}>
        {cpuText(usage.cpuMilli)}
      </td>
      <td class="number" data-name={strings.apps.memory}>
        {formatBytes(usage.memoryBytes)}
      </td>
      <td class="number" data-name={strings.apps.age}>
        <Age since={app.createdAt} nowMs={nowMs} />
      </td>
    </tr>
  );
}

export function Addresses({ app, most = 20 }: { readonly app: App; readonly most?: number }) {
  return (
    <>
      {app.addresses.slice(0, most).map(({ text, url }) => (
        <span class="address" key={text}>
          {url === undefined ? (
            text
          ) : (
            <a href={url} target="_blank" rel="noreferrer">
              {text}
            </a>
          )}
        </span>
      ))}
    </>
  );
}
