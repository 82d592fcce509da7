// Finds elements of the console, and waits for them.

/** see waits until an element shows a text. */
export const see = (scope, text) => scope.getByText(text).first().waitFor();
export const link = (scope, name) => scope.getByRole("link", { name, exact: typeof name === "string" });
export const row = (scope, text) => scope.getByRole("row").filter({ hasText: text });
export const details = (page) => page.getByRole("complementary");
export const diagram = (page) => page.locator(".diagram");
/** card finds the title of a card by its first words, such as "Tier web". */
export const card = (page, name) => link(diagram(page), new RegExp(`^${name}( |$)`));
/** member finds a line of a card by its tooltip, such as "Attachment web-1, down". */
export const member = (page, title) => diagram(page).getByTitle(title, { exact: true });
export const section = (page, name) => page.getByRole("region", { name });
export const arrows = (page) => page.locator(".react-flow__edge.connection");
export const arrow = (page, from, to) => arrows(page).and(page.getByLabel(`from ${from} to ${to}`));

/** seeCount waits until exactly count elements match. */
export async function seeCount(locator, count) {
  await locator.nth(count - 1).waitFor({ state: "attached" });
  await locator.nth(count).waitFor({ state: "detached" });
}
