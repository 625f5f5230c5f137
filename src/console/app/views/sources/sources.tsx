import type { Source } from "../../../../apps/sources/definition/source.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { Failure, TableHead } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { Empty, Icon, PageHeader } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { sourcePath } from "./source_api.ts";
import { SourcePage } from "./source_page.tsx";
import { ago, CommitLine, DeployedCommit, StateBadge } from "./source_parts.tsx";
import { strings } from "./strings.ts";

export function Sources(props: ViewProps) {
  const [name] = props.routeParams;
  return name ? <SourcePage key={name} {...props} /> : <SourceList {...props} />;
}

/**
 * Shows the commit that is running. That is the last applied commit, unless a user has rolled the source back.
 * `DeployedCommit` detects a rollback, but needs a watch to do so. A manual rollback also pauses the source, so only
 * paused sources use `DeployedCommit`.
 */
function RunningCommit({ source }: { readonly source: Source }) {
  const { applied } = source.status;
  if (applied === undefined) return <>{strings.nothingApplied}</>;
  return source.state === "Paused" ? <DeployedCommit source={source} /> : <CommitLine commit={applied.commit} />;
}

function SourceList({ namespace, ownApps, mayDeploy, nowMs }: ViewProps) {
  const { value, failure } = usePolled<{ readonly items: readonly Source[] }>(sourcePath(), 3000);
  // An invited person has no namespace filter, and the server lists only the sources of their apps.
  const sources = value?.items.filter((source) => ownApps || namespace === undefined || source.namespace === namespace);
  const { columns } = strings;
  const addButton = !ownApps && mayDeploy && (
    <a class="button primary" href={linkTo("deploy", "git")}>
      <Icon name="plus" /> {strings.add}
    </a>
  );
  return (
    <>
      <PageHeader title={strings.title} subtitle={strings.subtitle}>
        {sources !== undefined && sources.length > 0 && addButton}
      </PageHeader>
      <Failure failure={failure} />
      {sources === undefined ? (
        failure === undefined && <p class="loading">{strings.loading}</p>
      ) : sources.length === 0 ? (
        <Empty icon="git" title={strings.none}>
          <p>{strings.noneText}</p>
          {addButton}
        </Empty>
      ) : (
        <table class="sources">
          <TableHead names={Object.values(columns)} />
          <tbody>
            {sources.map((source) => {
              const { name, spec, state, status, checkedAt } = source;
              return (
                <tr key={name}>
                  <td>
                    <div>
                      <a href={linkTo("sources", name)}>{name}</a>
                      <small>{spec.url}</small>
                    </div>
                  </td>
                  <td data-name={columns.state}>
                    <StateBadge source={source} />
                  </td>
                  <td data-name={columns.commit}>
                    <div>
                      <RunningCommit source={source} />
                      {state === "Failed" && (
                        <small class="source-error">{forConsole(status.error?.message ?? "").split("\n")[0]}</small>
                      )}
                    </div>
                  </td>
                  <td data-name={columns.checked}>{ago(checkedAt, nowMs)}</td>
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
    </>
  );
}
