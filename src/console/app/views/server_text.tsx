import { forConsole } from "../../../wherry_api/deploy/console_text.ts";
import { WithCode } from "../ui/with_code.tsx";

/** Displays an error or a note of the server, which may have been written for the command line. */
export const ServerText = ({ text }: { readonly text: string }) => <WithCode text={forConsole(text)} />;
