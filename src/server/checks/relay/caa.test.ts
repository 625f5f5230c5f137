import { expect, test } from "bun:test";
import { type CaaOptions, checkCaa } from "./caa.ts";

const url = "https://ca.example/acct/1";
const own = `ca.example; accounturi=${url}`;
const account = async () => ({ url, issuers: ["ca.example"] });

/** A record without a value stands for another tag, such as iodef. */
function check(zone: Record<string, (string | undefined)[]>, overrides: Partial<CaaOptions> = {}) {
  const resolveCaa = async (name: string) => (zone[name] ?? []).map((issue) => ({ issue }));
  return checkCaa({ account, resolveCaa, ...overrides }, "console.shop.example");
}

test("a domain without CAA records gets the record to add", async () => {
  expect(await check({})).toEqual({
    isRestricted: false,
    problem: "console.shop.example has no CAA record",
    record: `console.shop.example. CAA 0 issue "${own}"`,
  });
});

test("only the nearest name with records counts, and each of its grants must name the account", async () => {
  const cases: [Parameters<typeof check>[0], boolean][] = [
    [{ "console.shop.example": [own] }, true],
    [{ "shop.example": [` CA.example ;validationmethods=http-01; accounturi = ${url} `, ";", undefined] }, true],
    [{ "console.shop.example": [own], "shop.example": ["other.example"] }, true],
    [{ "console.shop.example": [undefined], "shop.example": [own] }, false],
    [{ "shop.example": [own, "ca.example"] }, false],
    [{ "shop.example": [`${own}2`] }, false],
    [{ "shop.example": [`other.example; accounturi=${url}`] }, false],
    [{ "shop.example": [";"] }, false],
  ];
  for (const [zone, isRestricted] of cases)
    expect([zone, (await check(zone)).isRestricted]).toEqual([zone, isRestricted]);
});

test("a failed lookup and an unknown account restrict nothing", async () => {
  const fail = () => Promise.reject(new Error("timeout"));
  const resolveCaa = async (name: string) => (name === "shop.example" ? [{ issue: own }] : fail());
  expect(await check({}, { resolveCaa })).toMatchObject({ isRestricted: false, problem: "timeout" });
  expect(await check({ "shop.example": [own] }, { account: fail })).toEqual({
    isRestricted: false,
    problem: "the cluster's ACME account is not known (timeout)",
  });
});

test("an address name has no record to add, and other text is no domain", async () => {
  const options = { account, resolveCaa: async () => [] };
  expect((await checkCaa(options, "console.ip-203-0-113-9.sslip.io")).record).toBeUndefined();
  await expect(checkCaa(options, 'a" b.example')).rejects.toThrow("is not a domain");
});
