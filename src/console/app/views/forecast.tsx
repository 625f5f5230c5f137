/** What the overview shows of the forecast: room, disks and certificates. It is loaded on demand. */
import { certificateLabel } from "../../../health/diagnosis/findings/certificate_findings.ts";
import { daysUntilFull } from "../../../health/diagnosis/findings/forecast_findings.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { Forecast } from "../../../wherry_api/metrics/forecast.ts";
import { roomOf } from "../../../wherry_api/metrics/node_memory.ts";
import { Card, Stat, TableHead, useShowMore } from "../components.tsx";
import { linkTo } from "../hooks.ts";
import { daysUntil } from "../model/metrics/forecast.ts";
import { strings } from "../strings.ts";

export { memoryWaitFindings } from "../../../health/diagnosis/findings/memory_findings.ts";

interface ForecastProps {
  readonly forecast: Forecast;
  readonly nowMs: number;
}

const texts = {
  room: "Room for more apps",
  noRoom: "None",
  nextCertificateExpiry: "Next certificate expiry",
  nextDiskFull: "Next disk full",
  spaceUsed: "Space used",
  measuring: "not known yet",
  notGrowing: "not growing",
  inDuration: (duration: string) => `in ${duration}`,
  disks: "Disks",
  disk: "Disk",
  space: "Space",
  freeOfTotal: (part: string, whole: string) => `${part} free of ${whole}`,
  timeUntilFull: "Full",
  writtenByWherry: "Written by Wherry",
  writtenByHost: "Written by host",
  measuredOver: "Measured over",
  certificates: "Certificates",
  certificate: "Certificate",
  expiresIn: "Expires in",
  expiryDate: "Expiry date",
};

const timeUntilFullText = (days: number | undefined) =>
  days === undefined
    ? texts.measuring
    : days === Number.POSITIVE_INFINITY
      ? texts.notGrowing
      : texts.inDuration(strings.days(days));

export function RoomStat({ nodes }: Pick<Forecast, "nodes">) {
  const rooms = nodes.flatMap(({ memory }) => (memory ? [roomOf(memory)] : []));
  if (rooms.length === 0) return null;
  const bytes = rooms.reduce((sum, { hasRoom, roomBytes }) => sum + (hasRoom ? roomBytes : 0), 0);
  return (
    <Stat name={texts.room}>
      <a href={linkTo("servers")}>{bytes > 0 ? formatBytes(bytes) : texts.noRoom}</a>
    </Stat>
  );
}

/** Shows the time until the next certificate expires, and the time until the first disk is full. */
export function ForecastStats({ forecast: { nodes, certificates }, nowMs }: ForecastProps) {
  const daysPerDisk = nodes.flatMap(({ disks }) => disks.flatMap((disk) => daysUntilFull(disk) ?? []));
  const minDaysUntilFull = daysPerDisk.length === 0 ? undefined : Math.min(...daysPerDisk);
  const daysUntilExpiry = daysUntil(Math.min(...certificates.map(({ notAfterMs }) => notAfterMs)), nowMs);
  return (
    <>
      <Stat name={texts.nextCertificateExpiry}>{strings.days(daysUntilExpiry)}</Stat>
      <Stat name={texts.nextDiskFull} tone={minDaysUntilFull !== undefined && minDaysUntilFull < 1 ? "bad" : undefined}>
        {timeUntilFullText(minDaysUntilFull)}
      </Stat>
    </>
  );
}

/**
 * Shows a table of disks with their growth forecast, and a table of certificates with their expiry. The bytes written
 * by Wherry and by the whole host are measured per node, so they appear only in the row of a node's first disk.
 */
export function ForecastTables({ forecast: { nodes, silent: nodesWithoutData, certificates }, nowMs }: ForecastProps) {
  const [shownCertificates, showMoreButton] = useShowMore(
    certificates.toSorted((a, b) => a.notAfterMs - b.notAfterMs),
    5,
  );
  return (
    <>
      <Card title={texts.disks}>
        <table class="disks">
          <TableHead
            names={[
              texts.disk,
              texts.space,
              texts.timeUntilFull,
              texts.writtenByWherry,
              texts.writtenByHost,
              texts.measuredOver,
            ]}
          />
          <tbody>
            {nodes.flatMap((node) =>
              node.disks.map((disk, diskIndex) => (
                <tr key={`${node.name}${disk.path}`}>
                  <td>
                    {node.name} <small>{disk.path}</small>
                  </td>
                  <td data-name={texts.space}>
                    <span>
                      {texts.freeOfTotal(formatBytes(disk.availableBytes), formatBytes(disk.sizeBytes))}
                      <meter
                        aria-label={texts.spaceUsed}
                        value={1 - disk.availableBytes / disk.sizeBytes}
                        low={0.8}
                        high={0.9}
                        optimum={0}
                      />
                    </span>
                  </td>
                  <td data-name={texts.timeUntilFull}>{timeUntilFullText(daysUntilFull(disk))}</td>
                  <td data-name={texts.writtenByWherry}>{diskIndex === 0 && formatBytes(node.ownWrittenBytes)}</td>
                  <td data-name={texts.writtenByHost}>{diskIndex === 0 && formatBytes(node.machineWrittenBytes)}</td>
                  <td data-name={texts.measuredOver}>{diskIndex === 0 && strings.minutes(node.watchedMinutes)}</td>
                </tr>
              )),
            )}
          </tbody>
        </table>
        {nodesWithoutData.length > 0 && <p class="quiet">{strings.traffic.noDataFrom + nodesWithoutData.join(", ")}</p>}
      </Card>
      <Card title={texts.certificates}>
        <table>
          <TableHead names={[texts.certificate, texts.expiresIn, texts.expiryDate]} />
          <tbody>
            {shownCertificates.map(({ name, secret, notAfterMs }) => (
              <tr key={name}>
                <td>{secret === undefined ? certificateLabel(name) : `the certificate ${secret}`}</td>
                <td data-name={texts.expiresIn}>{strings.days(daysUntil(notAfterMs, nowMs))}</td>
                <td data-name={texts.expiryDate}>{new Date(notAfterMs).toISOString().slice(0, 10)}</td>
              </tr>
            ))}
          </tbody>
        </table>
        {showMoreButton}
      </Card>
    </>
  );
}

// The overview loads this file anyway, and one file compresses better than two.
export { SurvivalNotice } from "./survival.tsx";
