import type { Diagnosis } from "../../../../diagnosis/diagnosis.ts";
import { Card, Command } from "../../components.tsx";
import { strings } from "../../strings.ts";

export function Why({ diagnosis: { causes } }: { readonly diagnosis: Diagnosis }) {
  return (
    <Card title={strings.app.why}>
      <ol class="causes">
        {causes.map(({ id, summary, evidence, remedy }) => (
          <li key={`${id}${summary}`}>
            <strong>{summary}</strong>
            {evidence !== undefined && <p class="evidence">{evidence}</p>}
            <p>{remedy.text}:</p>
            <Command line={remedy.command} />
          </li>
        ))}
      </ol>
    </Card>
  );
}
