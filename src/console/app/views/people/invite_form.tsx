import { useState } from "preact/hooks";
import {
  type AccessRole,
  accessRoles,
  accountsPath,
  allowCommandReason,
  changesRoleReason,
  closesReason,
  type Invitation,
  type InviteRequest,
  needsForceReason,
} from "../../../../wherry_api/access/routes.ts";
import { ApiFailure, fetchJson } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import type { Project } from "../../model/projects.ts";
import { confirmAction, Field, useAction } from "../../ui/index.ts";
import { Choice } from "../data/choice.tsx";
import { InvitationNotice } from "./invitation_notice.tsx";
import { strings } from "./strings.ts";

const text = strings.invite;

export const sendInvite = (request: InviteRequest) =>
  fetchJson<Invitation>(accountsPath, { method: "POST", body: JSON.stringify(request) });

/** Asks first if it changes a role, gives away more than the app, or closes connections. Undefined if declined. */
async function invite(request: InviteRequest): Promise<Invitation | undefined> {
  try {
    return await sendInvite(request);
  } catch (error) {
    if (!(error instanceof ApiFailure && error.reason === needsForceReason)) throw error;
    const closes = error.causes.some(({ reason }) => reason === closesReason);
    const changesRole = error.causes.some(({ reason }) => reason === changesRoleReason);
    const commands = error.causes.filter(({ reason }) => reason === allowCommandReason);
    const reasons = error.causes.filter((cause) => !commands.includes(cause));
    const isConfirmed = await confirmAction({
      title: changesRole ? text.changesRoleTitle : closes ? text.closesTitle : text.forceTitle,
      text: [
        ...reasons.map(({ message }) => <p key={message}>{message}.</p>),
        commands.length > 0 && <p>{text.keepOpen}</p>,
        ...commands.map(({ message }) => (
          <p key={message}>
            <Command line={message} />
          </p>
        )),
      ],
      confirmLabel: text.force,
    });
    return isConfirmed ? sendInvite({ ...request, force: true }) : undefined;
  }
}

interface InviteFormProps {
  readonly apps: readonly Project[];
  readonly invitation: Invitation | undefined;
  readonly onChange: (invitation: Invitation | undefined) => void;
}

export function InviteForm({ apps, invitation, onChange }: InviteFormProps) {
  const [name, setName] = useState("");
  const [role, setRole] = useState<AccessRole>("view");
  const [appKey, setAppKey] = useState("");
  const [isJob, setIsJob] = useState(false);
  const { run, isBusy, failure } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const app = role === "admin" ? undefined : apps.find(({ key }) => key === appKey);
    const request = { name: name.trim(), role, apps: app && [app.name], namespace: app?.namespace, ci: isJob };
    void run(async () => {
      const created = await invite(request);
      if (created === undefined) return;
      onChange(created);
      // A second click would otherwise replace the link that was just copied.
      setName("");
    });
  };
  const isAmbiguous = (app: Project) => apps.some((other) => other !== app && other.name === app.name);
  return (
    <Card title={text.title}>
      <form onSubmit={submit}>
        <Field label={text.name} hint={text.nameHint}>
          <input
            required
            autocomplete="off"
            autocapitalize="off"
            placeholder="ada"
            value={name}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
          />
        </Field>
        <fieldset class="choices" aria-label={text.role}>
          {accessRoles.map((one) => (
            <Choice key={one} group="role" checked={role === one} onChange={() => setRole(one)}>
              <b>{text.roles[one][0]}</b> <small>{text.roles[one][1]}</small>
            </Choice>
          ))}
        </fieldset>
        {role !== "admin" && (
          <Field label={text.app} hint={apps.length === 0 && text.noApps}>
            <select required value={appKey} onChange={({ currentTarget }) => setAppKey(currentTarget.value)}>
              <option value="">{text.chooseApp}</option>
              {apps.map((app) => (
                <option key={app.key} value={app.key}>
                  {isAmbiguous(app) ? app.key : app.name}
                </option>
              ))}
            </select>
          </Field>
        )}
        <div class="choices">
          <Choice checked={isJob} onChange={setIsJob}>
            {text.forJob}
          </Choice>
        </div>
        <button type="submit" class="primary" aria-busy={isBusy}>
          {text.submit}
        </button>
      </form>
      <Failure failure={failure} />
      {invitation && (
        <InvitationNotice
          invitation={invitation}
          intro={(invitation.link === undefined ? text.secretFor : text.linkFor)(invitation.account.name)}
        />
      )}
    </Card>
  );
}
