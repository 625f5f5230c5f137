/** The shell scripts that a Java image is built and started with. */
import { howToStart, type Lines, writeFile } from "../recipe/recipe.ts";

/** Of one module's jars with a Main-Class, the largest has the dependencies. */
const executableJars = [
  "for module in $(find . -name src -prune -o -type d \\( -name target -o -name build \\) -print -prune); do",
  "  for file in $(ls -S $module/quarkus-app/quarkus-run.jar $module/*.[jw]ar $module/libs/*.[jw]ar 2>/dev/null); do",
  "    (cd /tmp && rm -rf META-INF && jar xf /app/$file META-INF/MANIFEST.MF)",
  "    if grep -qs ^Main-Class: /tmp/META-INF/MANIFEST.MF; then echo $file; break; fi",
  "  done",
  "done",
];

/** Links `link` to the one program that the build has produced, or fails the build. */
export const linkProgram = (link: string): string =>
  writeFile("/tmp/find-program", [
    "programs() {",
    ...(link.endsWith(".jar") ? executableJars : ['find . -path "*/build/install/*/bin/*" ! -name "*.bat"']),
    "}",
    "set -- $(programs)",
    `[ $# != 1 ] || exec ln -sfn $1 ${link}`,
    `[ $# = 0 ] && echo "The build made no executable jar. Add a plugin that makes one, such as spring-boot-maven-plugin or maven-shade-plugin." ||`,
    '  echo "The build made several programs: $*."',
    `echo ${JSON.stringify(howToStart)}; exit 1`,
  ]);

/**
 * With a memory limit, the heap leaves 256 MiB or a quarter to the rest of the JVM. Without one, the app shares the
 * server, and takes at most a quarter. Options that come later win, so the owner's do.
 */
export const entrypoint = (javaVersion: number, portVariable: string | undefined, steps: Lines): Lines => [
  writeFile("/usr/local/bin/java-entrypoint", [
    "limit=$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null)",
    "case $limit in max | ?????????????*) limit=; esac",
    // In cgroups v1, the memory ceiling shows as a limit of the server's memory.
    "read -r _ total _ </proc/meminfo",
    `[ \${limit:-0} -lt $((total * 1024)) ] || limit=`,
    `percent=$((100 - 100 * 268435456 / \${limit:-1}))`,
    "percent=$((percent < 25 ? 25 : percent > 75 ? 75 : percent))",
    'export JAVA_TOOL_OPTIONS="-XX:MaxRAMPercentage=$percent.0 -XX:+ExitOnOutOfMemoryError $JAVA_TOOL_OPTIONS"',
    // From Linux 6.12, these versions may not find the limit themselves, and they get no more fixes.
    [22, 23, 24].includes(javaVersion) && `JAVA_TOOL_OPTIONS="\${limit:+-XX:MaxRAM=$limit }$JAVA_TOOL_OPTIONS"`,
    portVariable && `export ${portVariable}="\${${portVariable}:-$PORT}"`,
    ...steps,
    'exec "$@"',
  ]),
  'ENTRYPOINT ["/bin/sh", "/usr/local/bin/java-entrypoint"]',
];
