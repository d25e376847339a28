import { integer, pgTable, text } from "drizzle-orm/pg-core";

export const messages = pgTable("messages", { id: integer().primaryKey(), body: text() });
