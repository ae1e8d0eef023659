//! What the API declares: its routes, schemas and error codes, and their OpenAPI description.

pub(super) mod error_codes;
pub(super) mod openapi;
pub(super) mod route;
pub(super) mod schema;
