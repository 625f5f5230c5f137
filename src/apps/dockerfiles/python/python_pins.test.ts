import { expect, test } from "bun:test";
import { companionsOf, newestPythonFor, pinsOf } from "./python_pins.ts";

test.each([
  ["flask\npillow>=9", undefined],
  ["Django==5.2.1\npsycopg2-binary==2.9.10", undefined],
  ["psycopg2_binary == 2.9.9", "3.12"],
  ["psycopg[binary]==3.1.8", "3.11"],
  ["gunicorn==20.0.4", "3.11"],
  ["Django>=3.2,<4.0", "3.11"],
  ["Django>=4.2,<4.3", "3.12"],
  ["Django>=4.2,<10", undefined],
  ["Django~=4.2.1", "3.12"],
  ["Pillow==9.0.*", "3.10"],
  ["numpy~=1.20", "3.12"],
  ["certifi==2022.12.7", "3.11"],
  ["Pillow==8.1.0\nDjango==3.1.6", "3.9"],
  ["Pillow==8.1.0\nDjango==5.0", "3.10"],
  ['backports.zoneinfo==0.2.1 ; python_version < "3.9"', undefined],
  ['numpy==2.2.0 ; python_version >= "3.11"\nnumpy==1.24.0 ; python_version < "3.11"', undefined],
  ["pillow==99999999999999999999\nnumpy<0", "3.9"],
])("%j runs up to Python %p", (text, expected) => expect(newestPythonFor(pinsOf(text))).toBe(expected));

test("old pins get the packages of their time, unless the project has chosen those", () => {
  expect(companionsOf(pinsOf("Flask==2.0.1"))).toEqual(["setuptools<81", "werkzeug<3"]);
  expect(companionsOf(pinsOf("Flask==2.0.1\nWerkzeug==2.0.1\nsetuptools==60.0"))).toEqual([]);
  expect(companionsOf(pinsOf("Flask==3.1.0"))).toEqual([]);
});
