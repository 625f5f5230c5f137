import type { RefObject, TargetedEvent } from "preact";
import { useRef, useState } from "preact/hooks";
import { type Inspection, maxRequestBytes, type RequestFile } from "../../../../apps/deploy/protocol/protocol.ts";
import { Card, Failure } from "../../components.tsx";
import { baseName, emptyFileForm, fileName, toRequestFile, withFiles } from "../../model/deploy/file_form.ts";
import { filesToUpload } from "../../model/deploy/upload.ts";
import { Field, Icon, Notice, useAction } from "../../ui/index.ts";
import { tooLargeError } from "./deploy_api.ts";
import { plainTextInputProps } from "./preview_button.tsx";
import { strings } from "./strings.ts";

interface FileEditorProps {
  readonly files: readonly RequestFile[];
  readonly selectedIndex: number;
  readonly inspection: Inspection | undefined;
  readonly textarea: RefObject<HTMLTextAreaElement | null>;
  readonly onChange: (files: readonly RequestFile[], selectedIndex: number) => void;
  /** `directory` is empty for single files. */
  readonly onUpload: (directory: string) => void;
}

const { file: texts } = strings;

/** The pasted and uploaded files, one of which is shown for editing. */
export function FileEditor({ files, selectedIndex, inspection, textarea, onChange, onUpload }: FileEditorProps) {
  const uploadAction = useAction();
  const [leftOut, setLeftOut] = useState<readonly string[]>([]);
  const file = files[selectedIndex] ?? { path: "", text: "" };
  const isSinglePastedFile = files.length === 1 && file.path === "";
  const updateFile = (fields: Partial<RequestFile>, index = selectedIndex) =>
    onChange(
      files.map((one, fileIndex) => (fileIndex === index ? { ...one, ...fields } : one)),
      index,
    );
  const addFiles = (newFiles: readonly RequestFile[]) => {
    const all = withFiles(files, newFiles);
    const fileToShow =
      newFiles.find(({ path }) => /compose\.ya?ml$/.test(path)) ??
      newFiles.find(({ path }) => !path.startsWith(".")) ??
      newFiles[0];
    if (fileToShow !== undefined) onChange(all, all.indexOf(fileToShow));
  };
  const upload = (chosenFiles: readonly File[]) =>
    uploadAction.run(async () => {
      const pathOf = (one: File) => one.webkitRelativePath.replace(/^[^/]*\//, "") || one.name;
      const { kept, ignored } = await filesToUpload(new Map(chosenFiles.map((one) => [pathOf(one), one])));
      if (kept.reduce((sum, [, { size }]) => sum + size, 0) > maxRequestBytes) throw tooLargeError();
      const read = kept.map(async ([path, one]) => toRequestFile(path, new Uint8Array(await one.arrayBuffer())));
      addFiles(await Promise.all(read));
      setLeftOut(ignored);
      onUpload(chosenFiles[0]?.webkitRelativePath.split("/")[0] ?? "");
    });
  const addEmptyFile = () => {
    const names = files.map(fileName);
    addFiles([{ path: names.includes(".env") ? `file-${files.length + 1}` : ".env", text: "" }]);
  };
  const unusedPaths = inspection?.unusedFiles ?? [];
  return (
    <Card
      title={texts.files}
      actions={
        <>
          <UploadButton title={texts.upload} upload={upload} />
          <UploadButton title={texts.uploadDirectory} upload={upload} isDirectory />
          <button type="button" disabled={isSinglePastedFile && !file.text?.trim()} onClick={addEmptyFile}>
            <Icon name="plus" />
            {texts.newFile}
          </button>
        </>
      }
    >
      <Failure failure={uploadAction.failure} />
      {leftOut.length > 0 && (
        <Notice tone="info">
          {texts.leftOut(leftOut.slice(0, 20).join(", ") + (leftOut.length > 20 ? ", …" : ""))}{" "}
          {leftOut.includes(".env") && texts.unreadDotEnv}
        </Notice>
      )}
      {!isSinglePastedFile && (
        <div class="bar file-list">
          {files.map((one, index) => (
            <button
              key={index}
              type="button"
              aria-pressed={index === selectedIndex}
              onClick={() => onChange(files, index)}
            >
              <Icon name="file" />
              {fileName(one)}
              {!inspection?.problem && unusedPaths.includes(fileName(one)) && <small>{texts.unused}</small>}
            </button>
          ))}
        </div>
      )}
      {file.text === undefined ? (
        <p class="quiet">{texts.binaryFileNote}</p>
      ) : (
        <div class="field">
          <textarea
            {...plainTextInputProps}
            ref={textarea}
            aria-label={isSinglePastedFile ? texts.pasteLabel : texts.contents(fileName(file))}
            placeholder={isSinglePastedFile ? texts.placeholder : undefined}
            rows={16}
            wrap="off"
            value={file.text.replaceAll(/\r\n?/g, "\n")}
            onInput={({ currentTarget }) => updateFile({ text: currentTarget.value })}
          />
        </div>
      )}
      {!isSinglePastedFile && (
        <div class="file-name">
          <Field label={texts.fileName} hint={texts.fileNameHint}>
            <input
              {...plainTextInputProps}
              value={file.path}
              placeholder={fileName(file)}
              onInput={({ currentTarget }) => updateFile({ path: currentTarget.value })}
            />
          </Field>
          <button
            type="button"
            class="danger"
            onClick={() => onChange(files.length > 1 ? files.toSpliced(selectedIndex, 1) : emptyFileForm.files, 0)}
          >
            {texts.remove}
          </button>
        </div>
      )}
      {inspection !== undefined && inspection.missingFiles.length > 0 && (
        <Notice tone="info">
          {inspection.missingFiles.map((path) => {
            const sameNameIndex = files.findIndex(
              (one) => unusedPaths.includes(one.path) && baseName(one.path) === baseName(path),
            );
            return (
              <p key={path}>
                {texts.missingFile(path)}{" "}
                <button
                  type="button"
                  onClick={() =>
                    sameNameIndex < 0 ? addFiles([{ path, text: "" }]) : updateFile({ path }, sameNameIndex)
                  }
                >
                  {sameNameIndex < 0 ? texts.addFile(path) : texts.useFile(files[sameNameIndex]?.path ?? "")}
                </button>
              </p>
            );
          })}
          <p>{texts.missingFileHint}</p>
        </Notice>
      )}
    </Card>
  );
}

interface UploadButtonProps {
  readonly title: string;
  readonly isDirectory?: boolean;
  readonly upload: (files: readonly File[]) => unknown;
}

function UploadButton({ title, isDirectory = false, upload }: UploadButtonProps) {
  const input = useRef<HTMLInputElement>(null);
  const openFilePicker = () => {
    if (input.current === null) return;
    input.current.webkitdirectory = isDirectory;
    input.current.click();
  };
  const onFilesChosen = ({ currentTarget }: TargetedEvent<HTMLInputElement>) => {
    upload([...(currentTarget.files ?? [])]);
    // Reset the input, because choosing the same file again would otherwise fire no change event.
    currentTarget.value = "";
  };
  return (
    <>
      <button type="button" onClick={openFilePicker}>
        <Icon name={isDirectory ? "directory" : "upload"} />
        {title}
      </button>
      <input ref={input} type="file" multiple hidden aria-label={title} onChange={onFilesChosen} />
    </>
  );
}
