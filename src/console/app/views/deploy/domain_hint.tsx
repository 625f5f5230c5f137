import { addressInHost, autoHost } from "../../../../wherry_api/networking/apps_domain.ts";
import { strings } from "./strings.ts";

interface DomainHintProps {
  readonly text: string;
  readonly host: string;
  readonly onChange: (host: string) => void;
}

/** The hint of a domain's field. While the field is empty, it offers an automatic name, which the server chooses. */
export function DomainHint({ text, host, onChange }: DomainHintProps) {
  if (host.trim() === autoHost) return <>{strings.domain.autoHint}</>;
  return (
    <>
      {text}{" "}
      {host === "" && (
        <button type="button" class="link" onClick={() => onChange(autoHost)}>
          {strings.domain.useAuto}
        </button>
      )}
    </>
  );
}

export function tlsOptionsOf(host: string): [mode: string, title: string][] {
  const { auto, autoName, internal } = strings.image.tlsModes;
  const isAutomatic = host.trim() === autoHost || addressInHost(host.trim()) !== undefined;
  return Object.entries({ auto: isAutomatic ? autoName : auto, internal });
}
