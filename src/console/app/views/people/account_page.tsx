/** The signed-in user's own page: their passkeys and devices. */
import { useState } from "preact/hooks";
import { type Invitation, type OwnAccount, ownAccountPath } from "../../../../wherry_api/access/routes.ts";
import { fetchApi, fetchJson } from "../../api.ts";
import { Card, Failure, TableHead } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { allowsPasskeys, type PasskeySummary } from "../../model/passkeys.ts";
import { confirmAction, Field, Notice, PageHeader, useAction } from "../../ui/index.ts";
import { WithCode } from "../../ui/with_code.tsx";
import type { ViewProps } from "../../view_props.ts";
import { InvitationNotice } from "./invitation_notice.tsx";
import { sendInvite } from "./invite_form.tsx";
import { LastUse } from "./last_use.tsx";
import { Logins } from "./logins.tsx";
import { NoPasskeys } from "./no_passkeys.tsx";
import { addPasskey, knownObstacle } from "./passkeys.ts";
import { useAccounts } from "./people_page.tsx";
import { strings } from "./strings.ts";

const text = strings.account;
const passkeysPath = "/console/passkeys";

export function AccountPage({ nowMs }: ViewProps) {
  const { value, failure } = usePolled<OwnAccount>(ownAccountPath, 60_000);
  const account = value?.account;
  const subtitle = value && [value.name, ...(account?.access.map(strings.access) ?? [])].join(" · ");
  return (
    <>
      <PageHeader title={text.title} subtitle={subtitle} />
      <Failure failure={failure} />
      {value !== undefined && (account === undefined || account.isOwner) && <OwnerAccount />}
      {account?.isJob === false && !account.isOwner && (
        <>
          <Passkeys nowMs={nowMs} />
          <Logins name={account.name} title={strings.logins.title} nowMs={nowMs} />
          <AddDevice />
        </>
      )}
    </>
  );
}

function Passkeys({ nowMs }: { readonly nowMs: number }) {
  const text = strings.passkeys;
  const passkeys = usePolled<{ readonly items: readonly PasskeySummary[] }>(passkeysPath, 30_000);
  const [obstacle, setObstacle] = useState(knownObstacle);
  const [isAdded, setIsAdded] = useState(false);
  const { run, failure } = useAction();
  const change = (action: () => Promise<void>) => {
    setIsAdded(false);
    void run(action).then(passkeys.refresh);
  };
  const add = async () => {
    const found = await addPasskey();
    setObstacle(found);
    setIsAdded(found === undefined);
  };
  const remove = async ({ id, label }: PasskeySummary) => {
    if (await confirmAction({ title: text.removeLabel(label), text: text.removeText, confirmLabel: text.remove }))
      await fetchApi(`${passkeysPath}?id=${encodeURIComponent(id)}`, { method: "DELETE" });
  };
  const items = passkeys.value?.items ?? [];
  const addButton = (
    <button type="button" class={items.length === 0 ? "primary" : undefined} onClick={() => change(add)}>
      {text.add}
    </button>
  );
  return (
    <Card title={text.title} actions={obstacle === undefined && addButton}>
      <p>{text.intro}</p>
      {items.length > 0 && (
        <table>
          <TableHead names={text.columns} />
          <tbody>
            {items.map((item) => (
              <tr key={item.id}>
                <td>
                  <b>{item.label}</b>
                  {item.origin !== location.origin && <small>{text.elsewhere(item.origin)}</small>}
                </td>
                <td data-name={text.columns[1]}>
                  <LastUse at={item.createdAt} nowMs={nowMs} />
                </td>
                <td data-name={text.columns[2]}>
                  <LastUse at={item.lastUsedAt} nowMs={nowMs} />
                </td>
                <td>
                  <button
                    type="button"
                    class="danger"
                    aria-label={text.removeLabel(item.label)}
                    onClick={() => change(() => remove(item))}
                  >
                    {text.remove}
                  </button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {obstacle && <NoPasskeys obstacle={obstacle} />}
      {isAdded && <Notice tone="good">{text.added}</Notice>}
      <Failure failure={failure ?? passkeys.failure} />
    </Card>
  );
}

function AddDevice() {
  const [invitation, setInvitation] = useState<Invitation>();
  const { run, failure } = useAction();
  const create = async () => setInvitation(await fetchJson(`${ownAccountPath}/link`, { method: "POST", body: "{}" }));
  return (
    <Card title={text.device}>
      <p>{text.deviceIntro}</p>
      <button type="button" onClick={() => run(create)}>
        {text.deviceAction}
      </button>
      <Failure failure={failure} />
      {invitation && <InvitationNotice invitation={invitation} intro={strings.invite.ownLink} />}
    </Card>
  );
}

/** The owner gets a passkey as anybody else does: by an invitation, which this form creates and opens. */
function OwnerAccount() {
  const accounts = useAccounts();
  const [name, setName] = useState("");
  const { run, failure } = useAction();
  if (accounts.failure?.status === 403) return <Notice tone="info">{text.noAccount}</Notice>;
  const create = async () => {
    const taken = accounts.value?.items.find((one) => one.name.toLowerCase() === name.trim().toLowerCase());
    const question = taken && { title: text.nameTaken(taken.name), text: text.nameTakenText };
    if (question && !(await confirmAction({ ...question, confirmLabel: text.continue }))) return;
    const link = new URL(
      (await sendInvite({ name: name.trim(), role: "admin", force: taken !== undefined })).link ?? "",
    );
    // Without a domain, stay at this address, which the browser is known to reach.
    location.assign(allowsPasskeys(link.hostname) ? link : link.hash);
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(create);
  };
  return (
    <Card title={text.ownerTitle}>
      <p>
        <WithCode text={text.ownerIntro} />
      </p>
      <form onSubmit={submit}>
        <Field label={text.ownerName}>
          <input
            required
            autocapitalize="off"
            value={name}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
          />
        </Field>
        <button type="submit" class="primary" disabled={accounts.value === undefined}>
          {text.ownerAction}
        </button>
      </form>
      <Failure failure={failure ?? accounts.failure} />
    </Card>
  );
}
