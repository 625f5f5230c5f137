// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the variables of Compose files
/** Tests `wherry compose` on a real node, and compares it with the real Docker Compose. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import Docker from "dockerode";
import { loadPostgresImage } from "./support/database_images.ts";
import { installedCompose } from "./support/docker_compose.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { SshdAndRegistry } from "./support/sshd_and_registry.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

const compose = installedCompose();
let host: DockerInNamespace;
let shell: UserShell;
let services: SshdAndRegistry;

/** Writes a project's files. Its commands run in its directory. */
async function project(name: string, files: Readonly<Record<string, string>>) {
  const cwd = join(host.directory, "projects", name);
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(cwd, path)), { recursive: true });
    await writeFile(join(cwd, path), text);
  }
  return {
    run: (lines: string) => shell.run(lines, { cwd }),
    try: (lines: string) => shell.try(lines, { cwd }),
    until: (lines: string, expected: string | RegExp) => shell.until(lines, expected, { cwd }),
  };
}

const failure = (text: string, code = 1) => ({ code, stderr: expect.stringContaining(text) });
const idle = "image: busybox:1.36, init: true, command: sleep 3600";

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-commands");
  services = await SshdAndRegistry.create();
  await host.startDocker();
  await host.importImage("busybox:1.36");
  shell = await UserShell.at(host);
  if (compose !== null) await symlink(compose, join(host.directory, "bin", "docker-compose"));
  await Promise.all([shell.startNode(), loadPostgresImage(new Docker({ socketPath: host.socket }))]);
}, 600_000);

afterAll(() => host?.destroy(() => services?.destroy()), 400_000);

test.concurrent.skipIf(compose === null)(
  "files, names and variables are found as Docker Compose finds them",
  async () => {
    const app = await project("My.App", {
      "docker-compose.yml": `services:
      web: {image: "web:\${TAG:-none}", ports: ["80:81"], depends_on: [db], env_file: web.env, command: echo $$A}
      db: {image: db, volumes: ["data:/data"], healthcheck: {test: "true"}}
      tools: {build: ., profiles: [tools], volumes: ["cache:/cache"]}\nvolumes: {data: , cache: }`,
      "docker-compose.override.yml": "services: {web: {environment: [MODE=dev]}}",
      ".env": "TAG=dot",
      "web.env": "A=1",
      "prod.env": "TAG=prod\nCOMPOSE_PROJECT_NAME=live\nCOMPOSE_PROFILES=tools",
      "sub/other.yaml": 'name: Other.Name\nservices: {other: {image: "other:${TAG:-none}"}}',
    });
    // Compose also prints options that have no value.
    const withoutEmpty = (key: string, value: unknown) =>
      /^(command|entrypoint|volume|ipam)$/.test(key) && /^(null|\{\})$/.test(JSON.stringify(value)) ? undefined : value;
    for (const line of [
      "cd sub; CLI config",
      "CLI --env-file prod.env config",
      "CLI -f docker-compose.yml -p=x_1 config tools",
      "COMPOSE_FILE=sub/other.yaml CLI config",
      "CLI --project-directory . -fsub/other.yaml config",
      "CLI -p Bad config",
      "CLI --env-file missing config",
      "CLI config missing",
    ]) {
      const [theirs, ours] = await Promise.all(
        ["docker-compose", "wherry compose"].map(async (cli) => {
          const { code, stdout } = await app.try(`${line.replace("CLI", cli)} --format json`);
          return { line, code, config: JSON.parse(stdout || "null", withoutEmpty) };
        }),
      );
      expect(ours).toEqual(theirs);
    }
  },
);

test.concurrent("a project goes through up, exec, a new image, stop and down, and keeps its data", async () => {
  const image = "127.0.0.1:5000/web:latest";
  await services.registry(shell, 5000);
  const app = await project("my_app", {
    "compose.yaml": `services:
      my_db: {${idle}, volumes: ["data:/data"]}
      web: {image: "${image}", init: true, command: "sh -c 'cat /version; sleep 3600'", depends_on: [my_db]}\nvolumes: {data: }`,
  });
  // The local tag is reset to the old image, so that only a pull gets the new version.
  const release = (version: string) =>
    app.run(`old=$(docker images -q ${image})
      printf 'FROM busybox:1.36\\nRUN echo ${version} >/version' | docker build -q --network none -t ${image} -
      docker push -q ${image}; docker rmi ${image}; [ -z "$old" ] || docker tag $old ${image}`);
  await release("one");
  await app.run("wherry compose up -d --no-deps web");
  expect(await app.run("wherry compose ps --services")).toBe("web\n");
  await app.run("wherry compose up --wait");
  expect(await app.run("cd /; wherry compose -p my_app ps --format '{{.Service}} {{.State}} {{.Namespace}}'")).toBe(
    "my_db running my-app\nweb running my-app\n",
  );
  expect(await app.try("echo kept | wherry compose exec -T my_db sh -c 'cat >/data/file; exit 7'")).toMatchObject({
    code: 7,
    stderr: "",
  });
  expect(await app.run("wherry compose exec -u 12 -w /tmp -e A=b web sh -c 'echo $(id -u) $PWD $A $0' --user=x")).toBe(
    "12 /tmp b --user=x\n",
  );
  expect(await app.run("DOCKER_HOST=unix:///none wherry compose exec -w /tmp -e A=b web sh -c 'echo $PWD $A'")).toBe(
    "/tmp b\n",
  );
  // Outside the project's directory, the app's name is enough.
  expect(await app.try("cd /; echo in | wherry exec my_app/my_db -- sh -c 'cat - /data/file; exit 7'")).toMatchObject({
    code: 7,
    stdout: "in\nkept\n",
    stderr: "",
  });
  expect(await app.try("wherry exec my_app -- true")).toMatchObject(failure("Name one of my-db, web", 2));
  const inNewContainer = "cd /; echo in | wherry run my_app/my_db -e A=b -- sh -c 'cat - /data/file; echo $A; exit 3'";
  expect(await app.try(inNewContainer)).toMatchObject({ code: 3, stdout: "in\nkept\nb\n", stderr: "" });
  expect(await app.try("wherry compose -p my-app down -v")).toMatchObject(failure("belongs to the project my_app", 2));

  await release("two");
  await app.run("wherry compose pull web; wherry compose restart web");
  expect(await app.run("wherry compose exec web cat /version")).toBe("one\n");
  await app.run("wherry compose up --wait");
  await app.until("wherry compose -f compose.yaml logs -n 1 web", /^web-1 {2}\| two\n$/);

  await app.run("wherry compose stop my_db");
  expect(await app.run("wherry compose ps --status exited --services")).toBe("my_db\n");
  await app.run("wherry compose start; wherry compose down");
  expect(await app.run("wherry get deployments,pods,services,pvc -n my-app -o name")).toBe(
    "persistentvolumeclaim/data\n",
  );
  expect(await app.run("wherry compose up -d my_db; wherry compose exec my_db cat /data/file")).toBe("kept\n");
  await app.run("wherry compose down -v");
  await app.until("wherry undelete --list -n my-app", /\bdata\b/);
});

test.concurrent("a project created by apply stays in its namespace, and orphans are removed only on request", async () => {
  const app = await project("Old.Shop", {
    "compose.yaml": `services: {db: {${idle}, volumes: ["data:/data"]}, old: {${idle}}}\nvolumes: {data: }`,
  });
  await app.run(
    "wherry apply -f compose.yaml; wherry exec deployment/db -- touch /data/file; sed -i 's/, old: {[^}]*}//' compose.yaml",
  );
  const { stderr } = await app.try("wherry compose up -d --force-recreate");
  expect(stderr).toMatch(/Old.Shop stays in the namespace default.*orphan services \(old\).*db Recreated/s);
  expect(
    await app.run(
      "wherry compose up -d --remove-orphans; wherry compose ps --services; wherry compose exec db ls /data",
    ),
  ).toBe("db\nfile\n");
  expect(await app.try("wherry compose up --no-start")).toMatchObject(
    failure("--no-start is not supported, because", 2),
  );
});

test.concurrent("a second copy of a project is separate, and down -v keeps a volume that another app uses", async () => {
  const app = await project("twice", {
    "compose.yaml": `name: twice\nservices: {db: {${idle}, volumes: ["data:/data"]}}\nvolumes: {data: }`,
    "staging.env": "COMPOSE_PROJECT_NAME=staging",
    "dump.yaml": `{apiVersion: v1, kind: Pod, metadata: {name: dump, namespace: twice}, spec: {nodeSelector: {never: runs}, containers: [{name: c, image: busybox}], volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]}}`,
  });
  await app.run("wherry compose up -d; wherry compose --env-file staging.env down -v");
  await app.run("cp staging.env .env; wherry compose down -v; rm .env");
  expect(await app.run("wherry compose ps --services")).toBe("db\n");
  await app.run("wherry apply -f dump.yaml; wherry compose down -v");
  expect(await app.run("wherry get pvc/data -n twice -o jsonpath={.metadata.deletionTimestamp}")).toBe("");
});

test.concurrent.skipIf(compose === null)("Wherry and Docker Compose never write to one directory", async () => {
  const app = await project("writer", { "compose.yaml": `services: {db: {${idle}, volumes: ["./data:/data"]}}` });
  await app.run("docker-compose up -d");
  const second = await app.try("wherry compose up -d");
  await app.run("wherry compose import --yes; wherry compose stop; wherry compose run -d db");
  await app.run("wherry compose import --cancel --yes");
  const remainingPods = await app.run("wherry get pods -n writer -o name");
  await app.run("docker-compose stop; wherry compose up -d; wherry compose stop; docker-compose start");
  const third = await app.try("wherry compose start");
  await app.run("docker-compose down");
  const rejected = failure("runs under Docker Compose and writes to");
  expect([second, remainingPods, third]).toMatchObject([rejected, "", rejected]);
});

test.concurrent("up without -d prints the logs, passes an exit code on, and stops the services on Ctrl-C", async () => {
  const app = await project("attached", {
    "compose.yaml": `services:
      server: {image: busybox:1.36, init: true, command: "sh -c 'echo listening; sleep 3600'"}
      check: {image: busybox:1.36, restart: "no", command: "sh -c 'echo failed; exit 3'"}`,
  });
  expect(await app.try("wherry compose up --exit-code-from check check")).toMatchObject({
    code: 3,
    stdout: "check-1  | failed\ncheck-1 exited with code 3\n",
  });
  const interrupted =
    "wherry compose up server >log & until grep -q listening log; do kill -0 $!; sleep 0.2; done; kill -INT $!; wait $!";
  expect(await app.try(interrupted)).toMatchObject({ code: 130 });
  expect(await app.run("cat log; wherry compose ps --services")).toBe("server-1  | listening\n");
});

test.concurrent("up and apply release a held port, but not one on which a process listens", async () => {
  const server = (port: number) =>
    `services: {web: {image: busybox:1.36, init: true, command: httpd -f -h /etc, ports: ["${port}:80"]}}`;
  const app = await project("held", { "compose.yaml": server(8071), "applied/compose.yaml": server(8072) });
  const held = `wherry get node ${host.name} -o 'jsonpath={.metadata.annotations.wherry\\.io/taken-ports}'`;
  const listen = (port: number) => `python3 -m http.server ${port} </dev/null >/dev/null 2>&1 & echo $! >${port}.pid`;
  await app.run(`${listen(8071)}; ${listen(8072)}`);
  try {
    await app.until(held, /8071.*8072/);
    await app.run("kill $(cat 8072.pid); wherry create namespace applied");
    const [taken] = await Promise.all([
      app.try("wherry compose up -d"),
      app.run("wherry apply -n applied -f applied/compose.yaml"),
    ]);
    expect(taken).toMatchObject(failure("(8071/TCP). The port is published automatically once it is free"));
  } finally {
    await app.try("kill $(cat *.pid)");
  }
  await app.run("wherry compose up -d");
  for (const port of [8071, 8072]) await app.until(`curl -fsS --max-time 3 http://192.0.2.10:${port}/passwd`, "root");
});

test.concurrent("up builds, pulls and scales, and ps, exec and logs distinguish the replicas", async () => {
  const app = await project("flags", {
    Dockerfile: "FROM busybox:1.36\nCOPY version /",
    version: "one\n",
    "compose.yaml": `services: {web: {build: ., init: true, command: "sh -c 'cat /version; sleep 3600'"}}`,
    "absent.yaml": 'services: {web: {image: "127.0.0.1:5000/absent"}}',
  });
  const pull = (policy: string) => app.try(`wherry compose -f absent.yaml up -d --pull ${policy}`);
  expect(await Promise.all([pull("always"), pull("never")])).toMatchObject([
    failure("absent cannot be pulled"),
    failure("--pull never was given"),
  ]);
  await app.run("wherry compose up -d; echo two >version; wherry compose up --wait --build --scale web=2");
  await app.until("wherry compose ps -aq | wc -l", /^2\n/);
  const lines = async (line: string) => (await app.run(line)).trimEnd().split("\n");
  const [rows, ids, stamped, future] = await Promise.all([
    lines("wherry compose ps --format json"),
    lines("wherry compose ps -q"),
    lines("wherry compose logs -t --since 1h --index 2"),
    app.run("wherry compose logs --since 2999-01-01T00:00:00Z"),
  ]);
  expect(rows.map((row) => JSON.parse(row))).toMatchObject(
    ids.map((id) => ({ ID: id.slice(0, 12), Service: "web", State: "running" })),
  );
  expect(await lines(`docker inspect -f '{{.State.Running}}' ${ids.join(" ")}`)).toEqual(["true", "true"]);
  expect(stamped).toEqual([expect.stringMatching(/^web-2 {2}\| \d{4}-\S+\.\d{9}Z two$/)]);
  expect(future).toBe("");
  expect(await app.try("wherry compose exec --index 3 web true")).toMatchObject(failure("container #3"));
  await app.run(`wherry compose logs -f >log & trap "kill $!" EXIT
    until grep -q 'web-2.*two' log; do kill -0 $!; sleep 0.2; done
    wherry compose exec --index 2 web sh -c 'echo later >/proc/1/fd/1'
    until grep -q later log; do kill -0 $!; sleep 0.2; done`);
  expect(await lines("sort log")).toEqual(["web-1  | two", "web-2  | later", "web-2  | two"]);
});

test.concurrent("run passes streams and the exit code on, and cp, top, port, images and wait work", async () => {
  const app = await project("oneoff", {
    "compose.yaml": `services:
      db: {image: busybox:1.36, init: true, command: httpd -f -h /data, ports: ["8073:80"], volumes: ["data:/data"]}
      task: {${idle}, profiles: [tools], depends_on: [db], environment: {A: a, B: b}, volumes: ["data:/data"]}
volumes: {data: }`,
    "site/index.html": "open\n",
  });
  const script = "cat; printf '\\377'; echo $A $B $PWD $(id -u) >&2; exit 3";
  const piped = await app.try(
    `set -o pipefail; echo in | wherry compose run --rm -e B=c -w /tmp -u 12 task sh -c '${script.replaceAll("'", '"')}' | od -An -tx1`,
  );
  expect(piped).toMatchObject({ ...failure("a c /tmp 12\n", 3), stdout: " 69 6e 0a ff\n" });
  await app.run("DOCKER_HOST=unix:///none wherry compose cp site/. db:/data; wherry compose cp db:/data copy");
  expect(await app.run("cat copy/index.html; wherry compose run --rm db wget -qO- db </dev/null")).toBe("open\nopen\n");
  expect(await app.try("DOCKER_HOST=unix:///none wherry compose cp site/index.html db:/none/")).toMatchObject({
    code: 1,
  });
  const [secondWriter, missing, listed] = await Promise.all([
    app.try("wherry compose run db"),
    app.try("wherry compose run task missing </dev/null"),
    app.run("wherry compose port db 80; wherry compose top; wherry compose images"),
  ]);
  expect([secondWriter, missing]).toMatchObject([failure("add: --allow writer:db:run"), failure("missing", 127)]);
  expect(listed).toMatch(/^0.0.0.0:8073\nSERVICE +# +UID .*httpd -f.*\ndb-\S+ +busybox +1.36 /s);
  await app.run("wherry compose run -d task sh -c 'sleep 2; exit 4'");
  expect(await app.try("wherry compose wait task")).toMatchObject({ code: 4 });
  await app.run("wherry compose down");
  await app.until("wherry get pods,networkpolicies -n oneoff -o name", /^$/);
});

test.concurrent("restart and start keep the release that ran, and -V replaces only anonymous volumes", async () => {
  const app = await project("release", {
    "compose.yaml": `services:
      migrate: {image: "release:live", volumes: ["./log:/log"], command: "sh -c 'cat /v/n >>/log/runs'"}
      app:
        {image: "release:live", init: true, command: sleep 3600, volumes: [/v, "data:/data"],
          environment: [P=$SERVICE_PASSWORD_DB], depends_on: {migrate: {condition: service_completed_successfully}}}
      guest: {${idle}, profiles: [extra], network_mode: "service:app"}
volumes: {data: }`,
  });
  const release = (n: number) =>
    app.run(
      `printf 'FROM busybox:1.36\\nRUN mkdir /v; echo ${n} >/v/n' | docker build -q --network none -t release:live -`,
    );
  await release(1);
  await app.run("wherry compose --profile extra up -d; wherry compose exec app sh -c 'echo $P >/data/password'");
  const before = await app.run("wherry compose ps -q");
  expect(await app.run("wherry apply -f compose.yaml >&2; wherry compose up -d; wherry compose ps -q")).toBe(before);
  await release(2);
  await app.run("wherry compose restart; wherry compose stop; wherry compose start");
  expect(await app.run("sort -u log/runs")).toBe("1\n");
  await app.run("wherry compose up -d -V");
  expect(
    await app.run(`tail -1 log/runs; wherry compose exec app sh -c 'cat /v/n; grep -cx "$P" /data/password'`),
  ).toBe("2\n2\n1\n");
  await app.until("wherry undelete --list -n release", /\bapp-v\b/);
});

describe.skipIf(compose === null)("import", () => {
  test.concurrent("migrates PostgreSQL with its rows, and loses nothing if an earlier attempt fails or crashes", async () => {
    const app = await project("clinic", {
      Dockerfile: "FROM postgres:test\nRUN mkdir /db && chown 999 /db\nVOLUME /db\nUSER 999\nSTOPSIGNAL SIGINT",
      "prod.env": "PASSWORD=swordfish",
      "stack.yaml": `services:
        db:
          build: .
          restart: always
          environment: {PGDATA: /db/data, POSTGRES_USER: app, POSTGRES_PASSWORD: $PASSWORD, PGPASSWORD: $PASSWORD}
          healthcheck: {test: pg_isready -h 127.0.0.1, interval: 3s, retries: 60}
        web:
          image: busybox:1.36
          init: true
          restart: unless-stopped
          command: httpd -f -h /pages
          healthcheck: {test: "true", interval: 3s}
          ports: ["8070:80"]
          volumes: ["pages:/pages"]\nvolumes: {pages: }`,
    });
    const original = "docker-compose -f stack.yaml --env-file prod.env";
    const sql = (cli: string, text: string) =>
      app.run(`${cli} exec -T db psql -h 127.0.0.1 -U app postgres -Atc "${text}"`);
    const states = () =>
      app.run("docker inspect -f '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}' clinic-db-1 clinic-web-1");
    await app.run(`docker build -q --network none -t clinic-db .; ${original} up --wait --no-build`);
    await sql(original, "create table patients as select generate_series(1, 1000)");
    await app.run(`cd $(docker volume inspect -f '{{.Mountpoint}}' clinic_pages); echo open >index.html; ln -s /etc link
      install -m 2640 -o 12 -g 34 /dev/null key; chown 56 .; python3 -c 'import os; os.setxattr("key", "user.a", b"b")'`);

    const changed = await app.try("PASSWORD=other wherry compose import clinic --yes");
    expect(changed).toMatchObject(failure("other values than the files give for POSTGRES_PASSWORD, PGPASSWORD"));
    expect(await app.try("cd /; wherry compose import clinic")).toMatchObject({
      ...failure("use --yes", 2),
      stdout: expect.stringMatching(/copy clinic_pages .* to the claim pages\n.*anonymous volume .* of db at \/db/),
    });

    await app.run("sed 's/httpd -f/missing -f/' stack.yaml >broken.yaml");
    expect(await app.try("wherry compose -f broken.yaml import clinic --yes")).toMatchObject(
      failure("add: --allow changed:web:command\n"),
    );
    expect(
      await app.try("wherry compose -f broken.yaml import clinic --yes --allow changed:web:command"),
    ).toMatchObject(failure("is back under Docker Compose"));
    expect(await states()).toBe("true always\ntrue unless-stopped\n");

    // This cp kills the command in the middle of the copy.
    await app.run("mkdir bin; printf '#!/bin/sh\\nkill -9 $PPID' >bin/cp; chmod +x bin/cp");
    expect(await app.try("PATH=$PWD/bin:$PATH wherry compose import clinic --yes; true")).toMatchObject({ code: 137 });
    expect(await app.try("wherry compose -f stack.yaml --env-file prod.env up -d")).toMatchObject(
      failure("was interrupted"),
    );

    await app.run("cd /; wherry compose import clinic --yes");
    expect(await states()).toBe("false no\nfalse no\n");
    const imported = "wherry compose -p clinic";
    expect(await sql(imported, "insert into patients values (0); select count(*) from patients")).toEndWith("1001\n");
    await app.until("curl -fsS --max-time 3 http://192.0.2.10:8070/", "open");
    expect(
      await app.run(`cd ${host.directory}/data/*/pvc-*_clinic_pages; stat -c '%a %u %g' key; stat -c %u .; readlink link
        python3 -c 'import os; print(os.getxattr("key", "user.a"))'`),
    ).toBe("2640 12 34\n56\n/etc\nb'b'\n");

    // As if the power had failed just before the import was recorded as done.
    await app.run(`wherry get configmap wherry-import-clinic -n clinic -o json | sed 's/"done/"starting/' | wherry replace -f -
      wherry compose import clinic --yes`);
    expect(await sql(imported, "select count(*) from patients")).toBe("1001\n");

    await app.run("wherry compose import --cancel clinic --yes");
    expect(await states()).toBe("true always\ntrue unless-stopped\n");
    await app.until(`${original} ps db`, "(healthy)");
    expect(await sql(original, "select count(*) from patients")).toBe("1000\n");
  });
});
