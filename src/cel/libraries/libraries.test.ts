import { describe, expect, test } from "bun:test";
import { evaluateToJson } from "../cel.test_support.ts";

/**
 * Expressions and their expected results for each of Kubernetes' CEL libraries, based on the Kubernetes documentation.
 * An expected result that starts with "!" is an error message.
 */
const cases: Readonly<Record<string, readonly (readonly [string, unknown])[]>> = {
  text: [
    ["'tacocat'.charAt(3) + 'abc'.charAt(3)", "o"],
    ["'hello mellow'.indexOf('ello', 2) + 'hello mellow'.lastIndexOf('ello')", 14],
    ["'\\U0001F600b'.indexOf('b')", 1],
    ["'abc'.indexOf('c', 9)", "!index out of range: 9"],
    ["'TacoCÆt'.lowerAscii() + 'TacoCÆt'.upperAscii()", "tacocÆtTACOCÆT"],
    ["'hello hello'.replace('he', 'we', 1)", "wello hello"],
    ["'ab'.replace('', '-')", "-a-b-"],
    ["'a,b,c'.split(',', 2)", ["a", "b,c"]],
    ["'hello'.split('').join('-')", "h-e-l-l-o"],
    ["'tacocat'.substring(0, 4)", "taco"],
    ["'tacocat'.substring(4, 2)", "!invalid substring range. start: 4, end: 2"],
    ["'  \\ttrim\\n '.trim()", "trim"],
    ["strings.quote('a\"\\n')", '"a\\"\\n"'],
    [
      "'%s, %d, %.2f, %e, %x, %X, %o, %b, %%'.format(['a', 1, 2.555, 1000.0, 255, 'hi', 8, 5])",
      "a, 1, 2.56, 1.000000e+03, ff, 6869, 10, 101, %",
    ],
    ["'%s %s'.format([{'b': 1, 'a': [true, null]}, duration('1m')])", "{a: [true, null], b: 1} 60s"],
    ["'%d'.format(['a'])", "!error during formatting: decimal clause can only be used on integers, was given string"],
    ["'%s'.format([])", "!index 0 out of range"],
  ],
  patterns: [
    ["'abc 123'.find('[0-9]+') + 'abc'.find('[0-9]+')", "123"],
    ["'123 abc 456'.findAll('[0-9]+')", ["123", "456"]],
    ["'123 abc 456'.findAll('[0-9]+', 1)", ["123"]],
    ["'x'.matches('\\\\p{Greek}|x')", true],
  ],
  lists: [
    ["[1, 2, 2].isSorted() && !['b', 'a'].isSorted()", true],
    ["[1, 3].sum() + [].sum()", 4],
    ["[1.5, 2.0].sum()", 3.5],
    ["[duration('1m'), duration('1s')].sum()", "61s"],
    ["dyn([1.5, 2.5]).sum()", 4],
    ["dyn([1u, 2u]).sum()", 3],
    ["dyn([duration('1m'), duration('1s')]).sum()", "61s"],
    ["dyn([1, 3]).sum() + dyn([]).sum()", 4],
    ["[1.5].filter(x, x > 2.0).sum() + 0.5", 0.5],
    ["[dyn(1.5), dyn(1)].sum()", "!no such overload"],
    ["dyn(['a']).sum()", "!no such overload"],
    ["[1, 3, 2].max() + [1, 3, 2].min()", 4],
    ["[1, 2].filter(x, x > 5).max()", "!max called on empty list"],
    ["[1, 2, 2].indexOf(2) + [1, 2, 2].lastIndexOf(2)", 3],
    ["[1, 2, 3, 4].slice(1, 3)", [2, 3]],
    ["[[1], [2, 3]].flatten()", [1, 2, 3]],
    ["[3, 1, 2].sort() + ['b', 'a'].map(x, 1)", [1, 2, 3, 1, 1]],
    ["[{'n': 2}, {'n': 1}].sortBy(x, x.n)", [{ n: 1 }, { n: 2 }]],
    ["[1, 2, 1].distinct() + lists.range(3).reverse()", [1, 2, 2, 1, 0]],
    ["[1, 2].first().value() + [1, 2].last().value()", 3],
  ],
  sets: [
    ["sets.contains([1, 2, 3], [2, 3]) && !sets.contains([1], [2])", true],
    ["sets.equivalent([1, 2, 2], [2, 1])", true],
    ["sets.intersects([1, 2], [2, 3]) && !sets.intersects([], [1])", true],
  ],
  quantities: [
    ["quantity('1.5Gi').isGreaterThan(quantity('1.5G')) && quantity('1000m').compareTo(quantity('1')) == 0", true],
    ["quantity('1000m') == quantity('1')", true],
    ["isQuantity('1.3Gi') && !isQuantity('200K')", true],
    ["isQuantity('10Mm') || quantity('9999999999999999999999999999999999999G').isInteger()", false],
    ["quantity('50k').add(20).sub(quantity('20')).asInteger()", 50_000],
    ["quantity('50m').asInteger()", "!cannot convert value to integer"],
    ["quantity('50m').asApproximateFloat()", 0.05],
    ["quantity('-1').sign()", -1],
    ["quantity('x')", "!quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"],
  ],
  addresses: [
    ["type(ip('192.168.0.1')) == net.IP && type(cidr('::/0')) == net.CIDR", true],
    ["ip('127.0.0.1').isLoopback() && ip('::1').isLoopback() && ip('0.0.0.0').isUnspecified()", true],
    ["ip('192.168.0.1').family() + ip('fe80::1').family()", 10],
    [
      "ip('fe80::1').isLinkLocalUnicast() && ip('224.0.0.1').isLinkLocalMulticast() && ip('8.8.8.8').isGlobalUnicast()",
      true,
    ],
    ["isIP('::ffff:1.2.3.4') || isIP('010.0.0.1') || isIP('fe80::1%eth0')", false],
    [
      "ip.isCanonical('2001:db8::abcd') && !ip.isCanonical('2001:DB8::ABCD') && !ip.isCanonical('2001:db8:0:0:0:0:0:1')",
      true,
    ],
    [
      "string(ip('2001:db8:0:0:1:0:0:1')) + ' ' + string(ip('::')) + ' ' + string(ip('1::'))",
      "2001:db8::1:0:0:1 :: 1::",
    ],
    ["cidr('192.168.0.0/24').containsIP('192.168.0.9') && !cidr('192.168.0.0/24').containsIP(ip('192.168.1.1'))", true],
    ["cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16') && !cidr('10.1.0.0/16').containsCIDR(cidr('10.0.0.0/8'))", true],
    ["string(cidr('192.168.1.7/20').masked())", "192.168.0.0/20"],
    ["cidr('::1/128').prefixLength()", 128],
    ["isCIDR('10.0.0.0/33') || isCIDR('10.0.0.0')", false],
  ],
  urls: [
    ["url('https://example.com:80/a').getHost() + url('https://[::1]:80/').getHostname()", "example.com:80::1"],
    ["url('https://example.com:80/').getPort() + url('https://example.com/').getPort()", "80"],
    ["url('https://example.com/path with spaces/').getEscapedPath()", "/path%20with%20spaces/"],
    ["url('/path').getScheme() + url('HTTPS://x/').getScheme()", "https"],
    ["url('https://example.com/path?k1=a&k2=b&k2=c').getQuery()", { k1: ["a"], k2: ["b", "c"] }],
    ["isURL('https://user:pass@example.com:80/path?query=val') && isURL('/absolute-path')", true],
    ["isURL('https://a:b:c/') || isURL('../relative-path') || isURL('')", false],
  ],
  formats: [
    ["format.dns1123Label().validate('my-name').hasValue()", false],
    ["format.dns1123Label().validate('My_name').value().size()", 1],
    ["format.named('uuid').value().validate('123e4567-e89b-12d3-a456-426614174000').hasValue()", false],
    ["format.named('nothing').hasValue()", false],
    [
      "format.date().validate('2023-02-30').hasValue() && !format.datetime().validate('2023-02-28T10:00:00Z').hasValue()",
      true,
    ],
  ],
  versions: [
    ["semver('1.2.3').isLessThan(semver('1.10.0')) && semver('1.0.0-rc.1').isLessThan(semver('1.0.0'))", true],
    ["semver('1.0.0-alpha.2').compareTo(semver('1.0.0-alpha.10'))", -1],
    ["isSemver('v1.0') || isSemver('1.02.3')", false],
    ["semver('v01.01', true) == semver('1.1.0')", true],
    ["semver('4.5.6').major() * 100 + semver('4.5.6').minor() * 10 + semver('4.5.6').patch()", 456],
  ],
};

for (const [subject, table] of Object.entries(cases))
  describe(subject, () => {
    for (const [source, value] of table) test(source, () => expect(evaluateToJson(source)).toEqual(value));
  });
