/** Lists who has been let in, invites and revokes. */
import { useState } from "preact/hooks";
import {
  type AccountSummary,
  accountsPath,
  describeEndedCommands,
  describeEndedRun,
  describeUnknownRun,
  type Invitation,
  type Revocation,
} from "../../../../wherry_api/access/routes.ts";
import { fetchJson } from "../../api.ts";
import { Failure, TableHead } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { projectsOf } from "../../model/projects.ts";
import { Badge, confirmAction, Empty, Notice, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { InviteForm } from "./invite_form.tsx";
import { LastUse } from "./last_use.tsx";
import { Logins } from "./logins.tsx";
import { strings } from "./strings.ts";

const text = strings.people;

export const useAccounts = () => usePolled<{ readonly items: readonly AccountSummary[] }>(accountsPath, 5000);

export function PeoplePage({ cluster, nowMs }: ViewProps) {
  const accounts = useAccounts();
  const [invitation, setInvitation] = useState<Invitation>();
  const [revocation, setRevocation] = useState<Revocation>();
  const [shownName, setShownName] = useState<string>();
  const { run, failure } = useAction();
  const revoke = async (name: string) => {
    if (!(await confirmAction({ title: text.revokeLabel(name), text: text.revokeText, confirmLabel: text.revoke })))
      return;
    const revoked = await fetchJson<Revocation>(`${accountsPath}/${encodeURIComponent(name)}`, { method: "DELETE" });
    if (invitation?.account.name === name) setInvitation(undefined);
    setRevocation(revoked);
    accounts.refresh();
  };
  const onInvited = (created: Invitation | undefined) => {
    setInvitation(created);
    setRevocation(undefined);
    accounts.refresh();
  };
  const items = accounts.value?.items;
  const apps = projectsOf(cluster.apps).filter(({ origin }) => origin !== "namespace");
  return (
    <>
      <PageHeader title={text.title} subtitle={text.subtitle}>
        <a class="button" href={linkTo("account")}>
          {strings.account.title}
        </a>
      </PageHeader>
      <Failure failure={failure ?? accounts.failure} />
      {revocation && (
        <Notice tone="good">
          {text.revoked(revocation.name)}
          {revocation.endedRuns?.map((one) => (
            <p key={`${one.namespace}/${one.name}`}>Note: {describeEndedRun(revocation.name, one)}.</p>
          ))}
          {revocation.unknownRuns?.map((one) => (
            <p key={`${one.namespace}/${one.name}`}>Note: {describeUnknownRun(revocation.name, one)}</p>
          ))}
          {revocation.endedCommands &&
            describeEndedCommands(revocation.name, revocation.endedCommands).map((note) => (
              <p key={note}>Note: {note}</p>
            ))}
        </Notice>
      )}
      {items?.length === 0 && (
        <Empty icon="user" title={text.emptyTitle}>
          <p>{text.emptyHint}</p>
        </Empty>
      )}
      {items !== undefined && items.length > 0 && (
        <table>
          <TableHead names={text.columns} />
          <tbody>
            {items.map((item) => (
              <AccountRow
                key={item.name}
                account={item}
                nowMs={nowMs}
                onShowLogins={() => setShownName(item.name)}
                onRevoke={() => run(() => revoke(item.name))}
              />
            ))}
          </tbody>
        </table>
      )}
      {shownName !== undefined && items?.some(({ name }) => name === shownName) && (
        <Logins key={shownName} name={shownName} title={strings.logins.titleOf(shownName)} nowMs={nowMs} />
      )}
      {items && (
        <InviteForm
          apps={apps.toSorted((a, b) => a.name.localeCompare(b.name))}
          invitation={invitation}
          onChange={onInvited}
        />
      )}
    </>
  );
}

interface AccountRowProps {
  readonly account: AccountSummary;
  readonly nowMs: number;
  readonly onShowLogins: () => void;
  readonly onRevoke: () => void;
}

function AccountRow({ account, nowMs, onShowLogins, onRevoke }: AccountRowProps) {
  const { name, isJob, isOwner, access, lastUsedAt, linkExpiresAt, passkeys, tokens } = account;
  const [, accessName, activeName, credentialsName] = text.columns;
  return (
    <tr>
      <td>
        <b>{name}</b> {isJob && <Badge tone="neutral">{text.job}</Badge>}
        {isOwner && <Badge tone="neutral">{text.computer}</Badge>}
      </td>
      <td data-name={accessName}>
        <div>
          {access.map((one) => (
            <div key={`${one.namespace}/${one.app}`}>
              {strings.access(one)}
              {one.isGone && <small>{text.gone}</small>}
            </div>
          ))}
        </div>
      </td>
      <td data-name={activeName}>
        <LastUse at={lastUsedAt} nowMs={nowMs} />
      </td>
      <td data-name={credentialsName}>
        <div>
          {text.credentials(passkeys, tokens, isJob) || (linkExpiresAt === undefined && text.lockedOut)}
          {linkExpiresAt && <small>{text.pending(linkExpiresAt)}</small>}
        </div>
      </td>
      <td>
        <button type="button" aria-label={strings.logins.titleOf(name)} onClick={onShowLogins}>
          {text.showLogins}
        </button>{" "}
        <button type="button" class="danger" aria-label={text.revokeLabel(name)} onClick={onRevoke}>
          {text.revoke}
        </button>
      </td>
    </tr>
  );
}
