import { expect, test } from "bun:test";
import { breaksUrl, hasPassword, replaceWithin } from "./replace.ts";

test.each([
  ["postgres://shop:shop@shop/shop", "shop", "postgres://shop:$&@shop/shop"],
  ["Host=shop;Password=shop;User=shop", "shop", "Host=shop;Password=$&;User=shop"],
  ["host=db password=shopping", "shop", "host=db password=shopping"],
  ["database: shop\npassword: shop\nusername: shop", "shop", "database: shop\npassword: $&\nusername: shop"],
  ['{"user":"shop","password": "shop"}', "shop", '{"user":"shop","password": "$&"}'],
  ["['password' => 'shop', 'user' => 'shop']", "shop", "['password' => '$&', 'user' => 'shop']"],
  ["define('DB_PASSWORD', 'shop');", "shop", "define('DB_PASSWORD', '$&');"],
  ["password:\nshop: true", "shop", "password:\nshop: true"],
  ["app:a.b+@tcp(db)/axb+", "a.b+", "app:$&@tcp(db)/axb+"],
  ["--login sixteen-characters", "sixteen-characters", "--login $&"],
  ["shop", "shop", "shop"],
])("in %s, only the password %s is replaced", (text, old, expected) => {
  expect(replaceWithin(text, old, "$&")).toBe(expected);
});

test("a short password counts as a whole value only under a password's name", () => {
  expect(hasPassword("DB_PASSWORD", "shop", "shop")).toBe(true);
  expect(hasPassword("DB_USER", "shop", "shop")).toBe(false);
});

test.each([
  ["postgres://app:a/b@db/app", "a/b", true],
  ["jdbc:postgresql://db/app?password=a&b", "a&b", true],
  ["postgres://app:a-b_c@db/app", "a-b_c", false],
  ["a/b", "a/b", false],
])("%s with the password %s is a broken URL: %p", (text, password, isBroken) => {
  expect(breaksUrl(text, password)).toBe(isBroken);
});
