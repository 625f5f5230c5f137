import type { Invitation } from "../../../../wherry_api/access/routes.ts";
import { Command } from "../../components.tsx";
import { Notice } from "../../ui/index.ts";
import { WithCode } from "../../ui/with_code.tsx";
import { strings } from "./strings.ts";

/** Shows a new link or secret. The server keeps only its hash, so it cannot be shown again. */
export function InvitationNotice({ invitation, intro }: { readonly invitation: Invitation; readonly intro: string }) {
  const { link, secret, expiresAt, notes } = invitation;
  return (
    <Notice tone="good">
      <p>
        <WithCode text={intro} /> {strings.invite.validity(expiresAt, link !== undefined)}
      </p>
      <p>
        <Command line={link ?? secret ?? ""} />
      </p>
      {notes.map((note) => (
        <p key={note}>
          <WithCode text={note} />
        </p>
      ))}
    </Notice>
  );
}
