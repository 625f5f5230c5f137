/** Parses the networks in /proc/net/route, except for the default route and the routes of Wherry's bridge. */
export function parseRoutes(table: string): string[] {
  const networks = table.split("\n").flatMap((row) => {
    const [device = "", destination = "", , , , , , mask = ""] = row.trim().split(/\s+/);
    if (!/^[0-9A-F]{8}$/.test(destination) || destination === "00000000" || device.startsWith("wherry")) return [];
    const address = [...Buffer.from(destination, "hex").reverse()].join(".");
    const bits = Number.parseInt(mask, 16).toString(2).replaceAll("0", "").length;
    return [`${address}/${bits}`];
  });
  return [...new Set(networks)];
}
