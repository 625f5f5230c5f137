import { Age } from "../../components.tsx";
import { strings } from "./strings.ts";

export function LastUse({ at, nowMs }: { readonly at: string | undefined; readonly nowMs: number }) {
  if (at === undefined) return <>{strings.never}</>;
  return (
    <span>
      <Age since={at} nowMs={nowMs} />
      {strings.ago}
    </span>
  );
}
