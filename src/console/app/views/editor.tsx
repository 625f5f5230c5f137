import { autocompletion, type CompletionContext, type CompletionResult } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap, indentWithTab } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { syntaxHighlighting } from "@codemirror/language";
import { linter, lintGutter } from "@codemirror/lint";
import { EditorView, highlightActiveLine, keymap, lineNumbers } from "@codemirror/view";
import { classHighlighter } from "@lezer/highlight";
import { useEffect, useRef, useState } from "preact/hooks";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { ApiFailure, fetchJson } from "../api.ts";
import { Command } from "../components.tsx";
import type { Resource } from "../model/actions.ts";
import { editorStrings } from "../model/editor_strings.ts";
import { FieldSchemas, type OpenApi } from "../model/field_schemas.ts";
import { cursorAt, type Problem, problemsOf, rangeOfField } from "../model/yaml_problems.ts";
import { strings } from "../strings.ts";

export interface EditorProps {
  readonly resource: Resource;
  readonly kind: string;
  readonly initialText: string;
  /** Called after each edit. `isValid` is true if client-side validation found no problems. */
  readonly onChange: (text: string, isValid: boolean) => void;
  /** Sends the text to the server as a dry run. Throws the server's error. */
  readonly dryRun: (text: string) => Promise<unknown>;
}

interface ValidationResult {
  /** "fine" means valid and "wrong" means invalid. The value is also used as a CSS class. */
  readonly state: "checking" | "fine" | "wrong";
  readonly problems: readonly (Problem & { readonly line: number })[];
}

const lintDelayMs = 400;

/** A YAML editor that validates against the kind's schema and then on the server, and explains the current field. */
export function Editor(props: EditorProps) {
  const { resource, kind, initialText } = props;
  const latestProps = useRef(props);
  latestProps.current = props;
  const container = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(undefined);
  const [schemas, setSchemas] = useState<FieldSchemas>();
  const [cursorPath, setCursorPath] = useState<readonly string[]>([]);
  const [validation, setValidation] = useState<ValidationResult>({ state: "checking", problems: [] });
  useEffect(() => {
    // If the OpenAPI document cannot be read, only the server validates.
    void fetchJson<OpenApi>(`/openapi/v3/${resource.groupVersion === "v1" ? "api" : "apis"}/${resource.groupVersion}`)
      .catch(() => ({}))
      .then((document) => setSchemas(new FieldSchemas(document, kind)));
  }, []);
  useEffect(() => {
    if (container.current === null || schemas === undefined) return undefined;
    const lint = async (view: EditorView) => {
      const { doc } = view.state;
      const text = doc.toString();
      const localProblems = problemsOf(text, schemas);
      const problems =
        localProblems.length > 0 ? localProblems : await serverProblemsOf(text, latestProps.current.dryRun);
      if (view.state.doc === doc)
        setValidation({
          state: problems.length === 0 ? "fine" : "wrong",
          problems: problems.map((problem) => ({ ...problem, line: doc.lineAt(problem.from).number })),
        });
      return problems.map((problem) => ({ ...problem, severity: "error" as const }));
    };
    const listener = EditorView.updateListener.of(({ docChanged, selectionSet, state }) => {
      if (!docChanged && !selectionSet) return;
      const text = state.doc.toString();
      const { parents, key } = cursorAt(text, state.selection.main.head);
      setCursorPath([...parents, key]);
      if (!docChanged) return;
      setValidation((before) => ({ ...before, state: "checking" }));
      latestProps.current.onChange(text, problemsOf(text, schemas).length === 0);
    });
    const view = new EditorView({
      doc: initialText,
      parent: container.current,
      extensions: [
        lineNumbers(),
        lintGutter(),
        highlightActiveLine(),
        EditorView.lineWrapping,
        history(),
        yaml(),
        syntaxHighlighting(classHighlighter),
        autocompletion({ override: [(context) => completionsOf(context, schemas)], icons: false }),
        linter(lint, { delay: lintDelayMs }),
        keymap.of([...defaultKeymap, ...historyKeymap, indentWithTab]),
        EditorView.contentAttributes.of({ "aria-label": strings.app.manifest }),
        listener,
      ],
    });
    editor.current = view;
    view.focus();
    return () => view.destroy();
  }, [schemas]);
  const goTo = (offset: number) => {
    const view = editor.current;
    view?.dispatch({ selection: { anchor: Math.min(offset, view.state.doc.length) }, scrollIntoView: true });
    view?.focus();
  };
  return (
    <div class="editing">
      <div class="editor" ref={container} />
      <aside>
        <div class={`card problems ${validation.state}`} role="status">
          <h2>{editorStrings.validationStates[validation.state]}</h2>
          {validation.problems.map(({ from, line, message }) => (
            <button key={`${from}${message}`} type="button" class="quiet" onClick={() => goTo(from)}>
              {editorStrings.line(line)} {message}
            </button>
          ))}
        </div>
        {schemas !== undefined && <FieldHelp resource={resource} schemas={schemas} cursorPath={cursorPath} />}
        <p class="quiet">{editorStrings.keyboardHint}</p>
      </aside>
    </div>
  );
}

async function serverProblemsOf(text: string, dryRun: EditorProps["dryRun"]): Promise<Problem[]> {
  try {
    await dryRun(text);
    return [];
  } catch (error) {
    const causes = error instanceof ApiFailure ? error.causes : [];
    const errors = causes.length > 0 ? causes : [{ message: error instanceof Error ? error.message : String(error) }];
    return errors.map(({ field = "", message }) => ({
      ...rangeOfField(text, field),
      message: field === "" ? message : `${field}: ${message}`,
    }));
  }
}

function completionsOf(context: CompletionContext, schemas: FieldSchemas): CompletionResult | null {
  const typedWord = context.matchBefore(/\w*/);
  if (typedWord === null || (typedWord.text === "" && !context.explicit)) return null;
  const { parents, key, isInValue } = cursorAt(context.state.doc.toString(), context.pos);
  const schema = schemas.unwrapLists(schemas.atPath(isInValue ? [...parents, key] : parents) ?? {});
  const values = (schema.type === "boolean" ? [true, false] : (schema.enum ?? [])).map((one) => ({ label: `${one}` }));
  const fields = Object.keys(isInValue ? {} : (schema.properties ?? {})).map((label) => ({
    label,
    apply: `${label}: `,
    detail: schemas.typeOf(schemas.field(schema, label) ?? {}),
  }));
  return { from: typedWord.from, options: [...values, ...fields], validFor: /^\w*$/ };
}

interface FieldHelpProps {
  readonly resource: Resource;
  readonly schemas: FieldSchemas;
  readonly cursorPath: readonly string[];
}

/** Describes the field at the cursor, or its nearest parent that has a description. */
function FieldHelp({ resource, schemas, cursorPath }: FieldHelpProps) {
  const describedPath = cursorPath.slice(
    0,
    cursorPath.findLastIndex((_, index) => schemas.atPath(cursorPath.slice(0, index + 1))?.description) + 1,
  );
  const schema = schemas.atPath(describedPath);
  if (schema?.description === undefined) return null;
  const { required = [] } = schemas.unwrapLists(schema);
  return (
    <div class="card explanation">
      <h2>
        {describedPath.at(-1) ?? resource.plural} <small>{schemas.typeOf(schema)}</small>
      </h2>
      <p>{schema.description}</p>
      {schema.enum !== undefined && <p>{editorStrings.oneOf(schema.enum)}</p>}
      {required.length > 0 && <p>{editorStrings.required(required)}</p>}
      <Command
        line={wherryCommand([
          "explain",
          [resource.plural, ...describedPath].join("."),
          `--api-version=${resource.groupVersion}`,
        ])}
      />
    </div>
  );
}

export { parse } from "yaml";
