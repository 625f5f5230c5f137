import { Card, TableHead, useShowMore } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { strings } from "../../strings.ts";
import { Badge } from "../../ui/index.ts";
import { type AttachedResourceStatus, useAttached } from "./attached_metadata.ts";
import type { AppTabProps } from "./tab_props.ts";

const { attachments: texts } = strings;

export function AttachedResources({ app, claims }: Pick<AppTabProps, "app" | "claims">) {
  const [shown, more] = useShowMore(useAttached(app), 20);
  const stateOf = ({ isMissing, plural, name }: AttachedResourceStatus) => {
    if (isMissing) return <Badge tone="bad">{texts.missing}</Badge>;
    const claim = claims.find(({ metadata }) => plural === "persistentvolumeclaims" && metadata.name === name);
    return [claim?.status.phase, claim?.status.capacity?.storage, claim?.spec.storageClassName]
      .filter(Boolean)
      .join(", ");
  };
  if (shown.length === 0) return null;
  return (
    <Card title={texts.title}>
      <table>
        <TableHead names={[texts.name, texts.uses, strings.app.status]} />
        <tbody>
          {shown.map((one) => (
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
  );
}
