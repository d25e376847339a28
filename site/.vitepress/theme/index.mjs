/// <reference types="vitepress/client" />
import theme from "vitepress/theme-without-fonts";
import "./style.css"; // after the theme, whose rules it overrides

export default theme;
