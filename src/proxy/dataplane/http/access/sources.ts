/** Addresses of IPv4 and their networks, as numbers. */
function numberOf(address: string): number | undefined {
  const [, a, b, c, d] = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/.exec(address) ?? [];
  if (d === undefined) return undefined;
  return ((Number(a) << 24) | (Number(b) << 16) | (Number(c) << 8) | Number(d)) >>> 0;
}

/** Whether an address is in one of the networks. A network that cannot be read has nobody in it. */
export function isWithin(address: string, networks: readonly string[]): boolean {
  const given = numberOf(address);
  if (given === undefined) return false;
  return networks.some((network) => {
    const [base = "", length = "32"] = network.split("/");
    const from = numberOf(base);
    const bits = Number(length);
    if (from === undefined || !/^\d{1,2}$/.test(length) || bits > 32) return false;
    const size = 2 ** (32 - bits);
    return Math.floor(given / size) === Math.floor(from / size);
  });
}
