//! The web page of `milena ui`.
