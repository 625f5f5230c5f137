import { formatBytes } from "../../../../lib/byte_size.ts";
import { certificateLabel } from "../../../diagnosis/findings/certificate_findings.ts";
import { daysUntilFull } from "../../../diagnosis/findings/forecast_findings.ts";
import type { Forecast } from "../../../wherry_api/metrics/forecast.ts";
import { Card, Stat, TableHead, useShowMore } from "../components.tsx";
import { daysUntil } from "../model/metrics/forecast.ts";
import { strings } from "../strings.ts";

interface ForecastProps {
  readonly forecast: Forecast;
  readonly nowMs: number;
}

const { home: texts } = strings;

const timeUntilFullText = (days: number | undefined) =>
  days === undefined
    ? texts.measuring
    : days === Number.POSITIVE_INFINITY
      ? texts.notGrowing
      : texts.within(strings.days(days));

/** Shows the time until the next certificate expires, and the time until the first disk is full. */
export function ForecastStats({ forecast: { nodes, certificates }, nowMs }: ForecastProps) {
  const days = nodes.flatMap(({ disks }) => disks.flatMap((disk) => daysUntilFull(disk) ?? []));
  const minDaysUntilFull = days.length === 0 ? undefined : Math.min(...days);
  const daysUntilExpiry = daysUntil(Math.min(...certificates.map(({ notAfterMs }) => notAfterMs)), nowMs);
  return (
    <>
      <Stat name={texts.firstCertificate}>{strings.days(daysUntilExpiry)}</Stat>
      <Stat name={texts.firstDisk} tone={minDaysUntilFull !== undefined && minDaysUntilFull < 1 ? "bad" : undefined}>
        {timeUntilFullText(minDaysUntilFull)}
      </Stat>
    </>
  );
}

/**
 * Shows a table of disks with their growth forecast, and a table of certificates with their expiry. `silentNodes` are
 * the nodes that returned no data.
 */
export function ForecastTables({ forecast: { nodes, silent: silentNodes, certificates }, nowMs }: ForecastProps) {
  const [shownCertificates, showMoreButton] = useShowMore(
    certificates.toSorted((a, b) => a.notAfterMs - b.notAfterMs),
    5,
  );
  return (
    <>
      <Card title={texts.disks}>
        <table class="disks">
          <TableHead names={[texts.disk, texts.free, texts.fullIn, texts.byWherry, texts.byHost, texts.watched]} />
          <tbody>
            {nodes.flatMap((node) =>
              node.disks.map((disk, at) => (
                <tr key={`${node.name}${disk.path}`}>
                  <td>
                    {node.name} <small>{disk.path}</small>
                  </td>
                  <td data-name={texts.free}>
                    <span>
                      {texts.of(formatBytes(disk.availableBytes), formatBytes(disk.sizeBytes))}
                      <meter
                        aria-label={texts.used}
                        value={1 - disk.availableBytes / disk.sizeBytes}
                        low={0.8}
                        high={0.9}
                        optimum={0}
                      />
                    </span>
                  </td>
                  <td data-name={texts.fullIn}>{timeUntilFullText(daysUntilFull(disk))}</td>
                  <td data-name={texts.byWherry}>{at === 0 && formatBytes(node.ownWrittenBytes)}</td>
                  <td data-name={texts.byHost}>{at === 0 && formatBytes(node.machineWrittenBytes)}</td>
                  <td data-name={texts.watched}>{at === 0 && strings.minutes(node.watchedMinutes)}</td>
                </tr>
              )),
            )}
          </tbody>
        </table>
        {silentNodes.length > 0 && <p class="quiet">{strings.traffic.silent + silentNodes.join(", ")}</p>}
      </Card>
      <Card title={texts.certificates}>
        <table>
          <TableHead names={[texts.certificate, texts.endsIn, texts.endsOn]} />
          <tbody>
            {shownCertificates.map(({ name, notAfterMs }) => (
              <tr key={name}>
                <td>{certificateLabel(name)}</td>
                <td data-name={texts.endsIn}>{strings.days(daysUntil(notAfterMs, nowMs))}</td>
                <td data-name={texts.endsOn}>{new Date(notAfterMs).toISOString().slice(0, 10)}</td>
              </tr>
            ))}
          </tbody>
        </table>
        {showMoreButton}
      </Card>
    </>
  );
}
