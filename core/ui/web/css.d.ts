// Lets modules import their style sheets, which the bundler collects in app.css.

declare module "*.css";
