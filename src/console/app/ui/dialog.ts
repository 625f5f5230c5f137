import { render, type VNode } from "preact";

/**
 * Opens a modal dialog. Resolves to undefined if the user presses Escape or navigates to another page. A dialog with
 * unsaved edits sets `oncancel`, and then stays until the router has asked the user.
 */
export function showDialog<Result>(
  title: string,
  content: (close: (result?: Result) => void) => VNode,
): Promise<Result | undefined> {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  let result: Result | undefined;
  const close = (given?: Result) => {
    result = given;
    dialog.close();
  };
  const cancel = () => dialog.oncancel ?? close();
  dialog.ariaLabel = title;
  render(content(close), dialog);
  addEventListener("hashchange", cancel);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      removeEventListener("hashchange", cancel);
      render(null, dialog);
      dialog.remove();
      resolve(result);
    };
  });
}
