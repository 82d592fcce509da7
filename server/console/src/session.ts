// What a tab remembers of its user: the token, and the text of the Plan view.

/** The token is kept only for this tab, and is sent only in the Authorization header. */
export const getToken = () => sessionStorage.getItem("token");

export const hasToken = () => getToken() !== null;

export const getPlanText = () => sessionStorage.getItem("plan") ?? "";

/** Browsers limit the storage. */
const maxPlanLength = 1e6;

export const savePlanText = (text: string) => sessionStorage.setItem("plan", text.length < maxPlanLength ? text : "");

/** forgetInput removes what the user has typed, so that the next user of the tab does not see it. */
export function forgetInput() {
  sessionStorage.removeItem("plan");
  if (location.hash.startsWith("#/search?")) history.replaceState(null, "", "#/search");
}

/** setToken signs in, or out if token is null. The reload discards everything that the previous token could see. */
export function setToken(token: string | null) {
  if (hasToken()) forgetInput();
  if (token === null) {
    sessionStorage.removeItem("token");
    history.replaceState(null, "", "#/"); // the URL names a VPC and its resources
  } else {
    sessionStorage.setItem("token", token);
  }
  location.reload();
}

/**
 * reloadAfterRestore keeps the Back button from showing a page as it was. Browsers keep a page that the user has left
 * in memory, with its data and its token, although the user may sign out meanwhile.
 */
export function reloadAfterRestore() {
  addEventListener("pagehide", () => document.body.replaceChildren());
  addEventListener("pageshow", (event) => event.persisted && location.reload());
}
