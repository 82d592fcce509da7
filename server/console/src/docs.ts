// The entry point of /docs.
// @ts-expect-error The bundle has no type declarations.
import SwaggerUI from "swagger-ui-dist/swagger-ui-bundle.js";
import "swagger-ui-dist/swagger-ui.css";
import "./docs.css";
import { reloadAfterRestore } from "./session";
import { isDark } from "./theme";

reloadAfterRestore(); // Swagger UI keeps the token of its button "Authorize"
document.documentElement.classList.toggle("dark-mode", isDark());
SwaggerUI({
  dom_id: "#root",
  url: "openapi.json",
  deepLinking: true,
  docExpansion: "none",
  filter: true,
  defaultModelsExpandDepth: 0,
  validatorUrl: null, // the default is a third-party host
});
