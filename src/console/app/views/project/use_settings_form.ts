import { useState } from "preact/hooks";
import { type DomainForm, domainFormOf } from "../../model/deploy/domain_form.ts";
import { editedFields } from "../../model/edited_fields.ts";
import type { ProjectDetails } from "./use_project.ts";

/** The app's settings as a form. A field that the user has not edited follows the newest release. */
export function useSettingsForm({ editedSource, saved }: ProjectDetails) {
  const [edits, setEdits] = useState<Partial<DomainForm>>({});
  const before = domainFormOf(editedSource?.spec ?? saved ?? {});
  const after = { ...before, ...edits };
  return {
    settings: { before, after },
    fieldProps: {
      values: after,
      onChange: (change: Partial<DomainForm>) => setEdits((old) => ({ ...old, ...change })),
    },
    unsavedCount: Object.keys(editedFields(before, after)).length,
    discard: () => setEdits({}),
  };
}
