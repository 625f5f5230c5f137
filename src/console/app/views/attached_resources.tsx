import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { Age, Card, Command, TableHead, useFirst } from "../components.tsx";
import { linkTo, useLive } from "../hooks.ts";
import { kubectl } from "../model/actions.ts";
import type { App } from "../model/apps.ts";
import { type AttachedResource, attachedResourcesOf } from "../model/attached_resources.ts";
import { changesOf, type Managed } from "../model/changes.ts";
import { pathOf } from "../model/paths.ts";
import { strings } from "../strings.ts";

interface BelongingsProps {
  readonly app: App;
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly nowMs: number;
}

const { belongings: texts } = strings;
const mostFields = 6;

/** An app's volumes, configuration and recent changes. Requests only the metadata of ConfigMaps and Secrets. */
export function AttachedResources({ app, claims, nowMs }: BelongingsProps) {
  const all = attachedResourcesOf(app);
  const listed = (plural: string) =>
    all.some((one) => one.plural === plural) ? pathOf("v1", plural, app.namespace) : undefined;
  const lists = {
    configmaps: useLive<Pick<Managed, "metadata">>(listed("configmaps"), "metadata"),
    secrets: useLive<Pick<Managed, "metadata">>(listed("secrets"), "metadata"),
  };
  const settingOf = ({ plural, name }: AttachedResource) =>
    plural === "configmaps" || plural === "secrets"
      ? { isKnown: lists[plural].loaded, found: lists[plural].items.find(({ metadata }) => metadata.name === name) }
      : { isKnown: false, found: undefined };
  const stateOf = (one: AttachedResource) => {
    const { isKnown, found } = settingOf(one);
    if (isKnown && found === undefined) return <span class="health bad">{texts.missing}</span>;
    const claim = claims.find(({ metadata }) => one.plural === "persistentvolumeclaims" && metadata.name === one.name);
    return [claim?.status.phase, claim?.status.capacity?.storage, claim?.spec.storageClassName]
      .filter(Boolean)
      .join(", ");
  };
  const [first, more] = useFirst(all, 20);
  const changes = changesOf([
    app,
    ...app.services.map(({ metadata }) => ({ kind: "Service", metadata })),
    ...app.ingresses.map(({ metadata }) => ({ kind: "Ingress", metadata })),
    ...all.flatMap((one) => [settingOf(one).found ?? []].flat().map(({ metadata }) => ({ kind: one.kind, metadata }))),
  ]);
  return (
    <>
      {all.length > 0 && (
        <Card title={texts.title}>
          <table>
            <TableHead names={[texts.name, texts.uses, strings.app.status]} />
            <tbody>
              {first.map((one) => (
                <tr key={`${one.kind}/${one.name}`}>
                  <td>
                    {one.plural ? (
                      <a href={linkTo("object", "v1", one.plural, app.namespace, one.name)}>{one.name}</a>
                    ) : (
                      one.name
                    )}{" "}
                    <span class="quiet">{one.kind}</span>
                  </td>
                  <td data-name={texts.uses}>{one.uses.map(texts.use).join(", ")}</td>
                  <td data-name={strings.app.status}>{stateOf(one) || null}</td>
                </tr>
              ))}
            </tbody>
          </table>
          {more}
        </Card>
      )}
      {changes.length > 0 && (
        <Card title={texts.changes}>
          <table class="changes">
            <TableHead names={[texts.object, texts.by, texts.fields, strings.apps.age]} />
            <tbody>
              {changes.map(({ object, by, at, fields }) => (
                <tr key={`${object}${by}${fields[0]}`}>
                  <td>{object}</td>
                  <td data-name={texts.by}>{by}</td>
                  <td data-name={texts.fields}>
                    {fields.slice(0, mostFields).join(", ")}
                    {fields.length > mostFields && texts.andMore(fields.length - mostFields)}
                  </td>
                  <td class="number" data-name={strings.apps.age}>
                    {at && <Age since={at} nowMs={nowMs} />}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          <Command line={kubectl(["get", app.word, app.name, "-o", "yaml", "--show-managed-fields"], app.namespace)} />
        </Card>
      )}
    </>
  );
}
