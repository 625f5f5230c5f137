/** Prometheus' text format. */
export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
  /** Milliseconds since the epoch. Defaults to the time of the scrape. */
  readonly atMs?: number;
  /** A suffix for the family's metric name, such as "_bucket". */
  readonly suffix?: string;
}

export interface MetricFamily {
  readonly name: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly help: string;
  readonly samples: readonly Sample[];
}

/** Formats metric families in the Prometheus text format. Like Kubernetes, omits families without samples. */
export function formatPrometheusText(families: Iterable<MetricFamily>): string {
  let text = "";
  for (const { name, type, help, samples } of families) {
    if (samples.length === 0) continue;
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    for (const { labels, value, atMs, suffix = "" } of samples)
      text += `${name}${suffix}${labelsText(labels)} ${value}${atMs === undefined ? "" : ` ${Math.round(atMs)}`}\n`;
  }
  return text;
}

function labelsText(labels: Labels | undefined): string {
  const pairs = Object.entries(labels ?? {});
  return pairs.length === 0
    ? ""
    : `{${pairs.map(([name, value]) => `${name}="${escapeLabelValue(value)}"`).join(",")}}`;
}

function escapeLabelValue(value: string): string {
  return /[\\"\n]/.test(value) ? value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n") : value;
}
