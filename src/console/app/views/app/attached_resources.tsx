import { Card, TableHead, useShowMore } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { strings } from "../../strings.ts";
import { Badge } from "../../ui/index.ts";
import { type AttachedResourceStatus, useAttachedResources } from "./attached_metadata.ts";
import type { AppTabProps } from "./tab_props.ts";

const { attachments: texts } = strings;

export function AttachedResources({ app, claims }: Pick<AppTabProps, "app" | "claims">) {
  const [visibleResources, showMoreButton] = useShowMore(useAttachedResources(app), 20);
  const stateOf = ({ isMissing, plural, name }: AttachedResourceStatus) => {
    if (isMissing) return <Badge tone="bad">{texts.missing}</Badge>;
    const claim = claims.find(({ metadata }) => plural === "persistentvolumeclaims" && metadata.name === name);
    return [claim?.status.phase, claim?.status.capacity?.storage, claim?.spec.storageClassName]
      .filter(Boolean)
      .join(", ");
  };
  if (visibleResources.length === 0) return null;
  return (
    <Card title={texts.title}>
      <table>
        <TableHead names={[texts.name, texts.usedAs, strings.app.status]} />
        <tbody>
          {visibleResources.map((resource) => (
            <tr key={`${resource.kind}/${resource.name}`}>
              <td>
                {resource.plural ? (
                  <a href={linkTo("object", "v1", resource.plural, app.namespace, resource.name)}>{resource.name}</a>
                ) : (
                  resource.name
                )}{" "}
                <span class="quiet">{resource.kind}</span>
              </td>
              <td data-name={texts.usedAs}>{resource.uses.map(texts.describeUsage).join(", ")}</td>
              <td data-name={strings.app.status}>{stateOf(resource) || null}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {showMoreButton}
    </Card>
  );
}
