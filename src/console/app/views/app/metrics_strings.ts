const rangeName = (hours: number) => (hours === 1 ? "1 hour" : hours <= 24 ? `${hours} hours` : `${hours / 24} days`);

export const metricsStrings = {
  title: (hours: number) => `Metrics for the last ${hours === 1 ? "hour" : rangeName(hours)}`,
  zoomedTitle: (period: string) => `Metrics for ${period}`,
  zoomed: "Zoomed in",
  zoomIn: "Zoom in",
  range: "Range",
  rangeName,
  emptyTitle: "No metrics yet",
  emptyHint: "Usage is sampled once a minute. Charts appear after the app has been running for two minutes.",
  requests: "Requests per minute",
  serverErrors: "Failed requests (5xx)",
  clientErrors: "Client errors (4xx)",
  latency: "Latency",
  median: "median",
  p95: "p95",
  howToSelect:
    "Drag across a chart to see the failed and slow requests and the log of that period. With the keyboard, move with the arrow keys, hold Shift to extend, and press Enter.",
  close: "Close",
  whatHappened: "What happened",
  failedRequests: "Failed requests",
  failedColumns: ["Request", "Failures", "When"],
  /** A phone shows no column names. */
  failures: (count: number, status: number) => `${count.toLocaleString("en")} with status ${status}`,
  noneLogged: "The request log has none of them.",
  log: "Log",
  onlyNew: "Only new lines",
  nothingNew: "No line is new in this period",
  cause: "Likely cause:",
  slowRequests: "Slow requests",
  slowColumns: ["Request", "Duration"],
};
