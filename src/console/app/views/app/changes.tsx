import { Age, Card, TableHead, useShowMore } from "../../components.tsx";
import { appChanges } from "../../model/changes.ts";
import { strings } from "../../strings.ts";
import { Icon } from "../../ui/index.ts";
import { useAttachedResources } from "./attached_metadata.ts";
import type { AppTabProps } from "./tab_props.ts";

const { attachments: texts } = strings;
const maxFields = 6;

export function Changes({ app, events, nowMs }: Pick<AppTabProps, "app" | "events" | "nowMs">) {
  const relatedObjects = [
    ...app.services.map(({ metadata }) => ({ kind: "Service", metadata })),
    ...app.ingresses.map(({ metadata }) => ({ kind: "Ingress", metadata })),
    ...useAttachedResources(app).flatMap(({ kind, metadata }) => (metadata ? [{ kind, metadata }] : [])),
  ];
  const [changes, showMoreButton] = useShowMore(appChanges(app, events, relatedObjects), 10);
  if (changes.length === 0) return null;
  return (
    <Card title={texts.recentChanges}>
      <table class="changes">
        <TableHead names={[texts.object, texts.changedBy, texts.changedFields, strings.apps.age]} />
        <tbody>
          {changes.map(({ object, author, isUserKnown, at, fields }) => (
            <tr key={`${object}${author}${at}${fields[0]}`}>
              <td>{object}</td>
              <td data-name={texts.changedBy}>
                <span class={isUserKnown ? undefined : "quiet"}>
                  <Icon name={isUserKnown ? "user" : "terminal"} /> {author}
                </span>
              </td>
              <td data-name={texts.changedFields}>
                {fields.slice(0, maxFields).join(", ") || texts.created}
                {fields.length > maxFields && texts.andMore(fields.length - maxFields)}
              </td>
              <td class="number" data-name={strings.apps.age}>
                {at && <Age since={at} nowMs={nowMs} />}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {showMoreButton}
    </Card>
  );
}
