"""The files that rows refer to: uploads, downloads, and the rights of projects to read them."""
