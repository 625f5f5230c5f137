import { expect, test } from "bun:test";
import { readConfig } from "./read_config.ts";

const read = (argv: string[], file?: object) =>
  readConfig({ argv, environment: {}, readYaml: () => file, hostName: () => "n1", hostAddress: () => "192.0.2.7" });

test("--tls-san is repeatable, and is a list in the configuration file", () => {
  const names = ["api.example.com", "*.example.org", "198.51.100.1", "2001:db8::1"];
  expect(read(names.flatMap((name) => ["--tls-san", name.toUpperCase()])).tlsSans).toEqual(names);
  expect(read(["--config", "/config.yaml"], { "tls-san": names }).tlsSans).toEqual(names);
});

test.each([
  ["--tls-san https://api.example.com", "without a scheme or port"],
  ["--tls-san 192.0.2.300", "must be DNS names or IP addresses"],
  ["--api-address api.example.com", "must be an IPv4 address"],
  ["--api-address 127.0.0.2", "loopback"],
  ["--api-address 10.43.0.9", "internal range 10.43.0.0/16"],
  ["--api-address 192.0.2.50 --load-balancer-pool 192.0.2.48/28", "outside the pool"],
  ["--api-address 192.0.2.50 --bind-address 192.0.2.7", "remove --bind-address"],
])("%s is rejected", (flags, message) => {
  expect(() => read(flags.split(" "))).toThrow(message);
});
