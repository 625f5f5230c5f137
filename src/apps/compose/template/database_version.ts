/** Recognizes the images of databases that cannot simply open the data of another major version. */

const database =
  /(?:^|\/)(postgres(?:ql)?|postgis|pgvector|timescaledb|mariadb|mysql|mongo(?:db)?|elasticsearch)(?::([^@]+))?(?:@.*)?$/;

export function databaseVersionOf(image = ""): { readonly name: string; readonly major: string } | undefined {
  const [, name, tag = ""] = database.exec(image) ?? [];
  return name === undefined ? undefined : { name, major: (/pg(\d+)/.exec(tag) ?? /(\d+)/.exec(tag))?.[1] ?? "latest" };
}
