// The color theme, which the browser remembers.

export const themes = ["system", "light", "dark"];

export const getTheme = () => localStorage.getItem("theme") ?? "system";

export function setTheme(theme: string) {
  localStorage.setItem("theme", theme);
  document.documentElement.dataset.theme = theme;
}

export const isDark = () =>
  getTheme() === "system" ? matchMedia("(prefers-color-scheme: dark)").matches : getTheme() === "dark";
