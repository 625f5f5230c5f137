/** The licences of the bundled software. The build fills this in; it is undefined when running from source. */
export const licenceNotices: string | undefined = undefined;
