"""A support inbox with Flask, SQLite and Skein."""
