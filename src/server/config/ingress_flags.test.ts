import { expect, test } from "bun:test";
import { defaultHttpSettings } from "../../ingress/http_settings.ts";
import { readConfig } from "./read_config.ts";

const settingsOf = (argv: string[], file?: unknown) =>
  readConfig({ argv, environment: {}, readYaml: () => file, hostName: () => "n", hostAddress: () => "192.0.2.1" })
    .ingress;

test("without flags the defaults apply", () => {
  expect(settingsOf([])).toEqual({ ...defaultHttpSettings, clusterNetworks: ["10.42.0.0/16", "10.43.0.0/16"] });
});

test("flags and the configuration file set proxies, timeouts and limits", () => {
  const argv = ["--config=/c", "--ingress-trusted-proxies=10.0.0.0/8, ::1", "--ingress-trusted-proxies=192.0.2.7"];
  const file = { "ingress-backend-timeout": "1m30s", "ingress-max-connections": 50, "ingress-max-buffer": "1Gi" };
  expect(settingsOf(argv, file)).toMatchObject({
    trustedProxies: ["10.0.0.0/8", "::1", "192.0.2.7"],
    backendTimeoutMs: 90_000,
    maxConnections: 50,
    maxBufferedBytes: 1 << 30,
  });
});

test.each([
  ["ingress-trusted-proxies", "cloudflare", "must be IP addresses or CIDRs"],
  ["ingress-proxy-protocol-from", "10.0.0.0/33", "must be IP addresses or CIDRs"],
  ["ingress-idle-timeout", "60", "must be a duration of at least 1s"],
  ["ingress-body-timeout", "0s", "must be a duration of at least 1s"],
  ["ingress-max-connections", "0", "must be a whole number"],
  ["ingress-max-buffer", "256m", "must be a size of at least 4Mi"],
])("--%s %s is rejected with its value and an example", (flag, value, problem) => {
  expect(() => settingsOf([`--${flag}`, value])).toThrow(`--${flag} "${value}" ${problem}`);
});
