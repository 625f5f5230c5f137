/** One lazily loaded chunk for the pages about people, so that an invitation does not wait for the other pages. */
export { AccountPage } from "./account_page.tsx";
export { InvitationPage } from "./invitation_page.tsx";
export { PeoplePage } from "./people_page.tsx";
