import { certificateLabel } from "../../../diagnosis/certificate_findings.ts";
import { forecastPath, type Outlook } from "../../../kinds/metrics/forecast.ts";
import { Card, Command, Fact, Head, useFirst } from "../components.tsx";
import { daysUntil, daysUntilFull } from "../model/forecast.ts";
import { bytesText } from "../model/usage.ts";
import { words } from "../strings.ts";

interface OutlookProps {
  readonly outlook: Outlook;
  readonly nowMs: number;
}

const { home: texts } = words;

const fullText = (days: number | undefined) =>
  days === undefined
    ? texts.measuring
    : days === Number.POSITIVE_INFINITY
      ? texts.notGrowing
      : texts.within(words.days(days));

/** The earliest certificate expiry, the first disk to fill up, and the bytes written. */
export function OutlookFacts({ outlook: { nodes, certificates }, nowMs }: OutlookProps) {
  const days = nodes.flatMap(({ disks }) => disks.flatMap((disk) => daysUntilFull(disk) ?? []));
  const ends = Math.min(...certificates.map(({ notAfterMs }) => notAfterMs));
  const watched = Math.max(0, ...nodes.map(({ watchedMinutes }) => watchedMinutes));
  return (
    <>
      <Fact name={texts.firstCertificate}>{words.days(daysUntil(ends, nowMs))}</Fact>
      <Fact name={texts.firstDisk}>{fullText(days.length === 0 ? undefined : Math.min(...days))}</Fact>
      <Fact name={texts.writtenIn(words.minutes(watched))}>
        {bytesText(nodes.reduce((sum, { ownWrittenBytes }) => sum + ownWrittenBytes, 0))}
      </Fact>
    </>
  );
}

/** Each disk and each certificate. */
export function OutlookTables({ outlook: { nodes, silent, certificates }, nowMs }: OutlookProps) {
  const [first, more] = useFirst(
    certificates.toSorted((a, b) => a.notAfterMs - b.notAfterMs),
    5,
  );
  return (
    <>
      <Card title={texts.disks}>
        <table class="disks">
          <Head names={[texts.disk, texts.free, texts.fullIn, texts.byWherry, texts.byMachine, texts.watched]} />
          <tbody>
            {nodes.flatMap((node) =>
              node.disks.map((disk, at) => (
                <tr key={`${node.name}${disk.path}`}>
                  <td>
                    {node.name} <span class="quiet">{disk.path}</span>
                  </td>
                  <td data-name={texts.free}>{texts.of(bytesText(disk.availableBytes), bytesText(disk.sizeBytes))}</td>
                  <td data-name={texts.fullIn}>{fullText(daysUntilFull(disk))}</td>
                  <td data-name={texts.byWherry}>{at === 0 && bytesText(node.ownWrittenBytes)}</td>
                  <td data-name={texts.byMachine}>{at === 0 && bytesText(node.machineWrittenBytes)}</td>
                  <td data-name={texts.watched}>{at === 0 && words.minutes(node.watchedMinutes)}</td>
                </tr>
              )),
            )}
          </tbody>
        </table>
        {silent.length > 0 && <p class="quiet">{words.traffic.silent + silent.join(", ")}</p>}
      </Card>
      <Card title={texts.certificates}>
        <table>
          <Head names={[texts.certificate, texts.endsIn, texts.endsOn]} />
          <tbody>
            {first.map(({ name, notAfterMs }) => (
              <tr key={name}>
                <td>{certificateLabel(name)}</td>
                <td data-name={texts.endsIn}>{words.days(daysUntil(notAfterMs, nowMs))}</td>
                <td data-name={texts.endsOn}>{new Date(notAfterMs).toISOString().slice(0, 10)}</td>
              </tr>
            ))}
          </tbody>
        </table>
        {more}
      </Card>
      <Command line={`kubectl get --raw ${forecastPath}`} />
    </>
  );
}
