export default {
  dialect: "postgresql",
  schema: "./schema.ts",
  dbCredentials: { url: `postgres://postgres@${process.env.SERVER}/postgres` },
  SETTING,
};
