import { useEffect, useState } from "preact/hooks";
import { type TemplateList, templatesPath } from "../../../../apps/templates/protocol.ts";
import { fetchJson } from "../../api.ts";
import { Card, Command, Failure, Search, useShowMore } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { Notice, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { strings } from "./strings.ts";
import { TemplateForm } from "./template_form.tsx";

/** #/deploy/template lists the templates, and #/deploy/template/NAME deploys one. */
export function Templates({ routeParams: [, name], cluster, nowMs }: ViewProps) {
  const [list, setList] = useState<TemplateList>();
  const { run, failure } = useAction();
  useEffect(() => {
    const query = name ? `?name=${encodeURIComponent(name)}` : "";
    void run(async () => setList(await fetchJson<TemplateList>(templatesPath + query)));
  }, []);
  if (list === undefined) return <Failure failure={failure} />;
  if (!name) return <Catalog {...list} />;
  const template = list.items.find((one) => one.name === name);
  if (template === undefined) return <Notice tone="bad">{strings.unknown(name)}</Notice>;
  if (template.problem !== undefined) return <Notice tone="bad">{strings.unusable(template.problem)}</Notice>;
  return <TemplateForm template={template} apps={cluster.apps} nowMs={nowMs} />;
}

function Catalog({ items }: TemplateList) {
  const [search, setSearch] = useState("");
  const matches = items.filter(({ name, description, tags }) =>
    [name, description, ...tags].join(" ").toLowerCase().includes(search.trim().toLowerCase()),
  );
  const [shown, showMore] = useShowMore(matches, 50);
  return (
    <Card title={strings.title} actions={<Search label={strings.search} value={search} onChange={setSearch} />}>
      <ul class="deploy-changes">
        {shown.map(({ name, description, problem }) => (
          <li key={name} class="row">
            <a href={linkTo("deploy", "template", name)}>{name}</a>
            <span class="quiet">{problem === undefined ? description : strings.unusable(problem)}</span>
          </li>
        ))}
      </ul>
      {matches.length === 0 && <p>{strings.noMatch}</p>}
      {showMore}
      <p class="quiet">{strings.more}</p>
      <Command line="wherry template add URL" />
    </Card>
  );
}
