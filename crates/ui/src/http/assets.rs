//! The files of the page. A debug build reads them from the disk for each request.

use std::sync::Arc;

use axum::extract::State;
use axum::http::Uri;
use axum::response::{Html, IntoResponse as _, Response};

use super::access::Access;
use super::error::{ApiError, ApiResult};

/// The first segments of the paths that the page shows.
const PAGES: [&str; 5] = ["topics", "groups", "brokers", "faults", "incident"];

#[cfg(debug_assertions)]
fn read(name: &str) -> Option<Vec<u8>> {
    std::fs::read(format!("{}/assets/{name}", env!("CARGO_MANIFEST_DIR"))).ok()
}

#[cfg(not(debug_assertions))]
fn read(name: &str) -> Option<Vec<u8>> {
    static ASSETS: include_dir::Dir<'_> = include_dir::include_dir!("$CARGO_MANIFEST_DIR/assets");
    Some(ASSETS.get_file(name)?.contents().to_vec())
}

pub(crate) async fn serve_asset(
    State(access): State<Arc<Access>>,
    uri: Uri,
) -> ApiResult<Response> {
    find(access.base_path(), uri.path()).ok_or_else(|| ApiError::not_found("such page"))
}

fn find(base_path: &str, path: &str) -> Option<Response> {
    let path = path.strip_prefix('/')?;
    match path.strip_prefix("assets/") {
        Some(name) => find_asset(name),
        None => find_page(base_path, path),
    }
}

/// All pages are the same file, whose script reads the path.
fn find_page(base_path: &str, path: &str) -> Option<Response> {
    let is_page =
        path.is_empty() || path.split('/').next().is_some_and(|page| PAGES.contains(&page));
    if !is_page {
        return None;
    }
    let index = read("index.html")?;

    // A relative base also works behind a proxy whose prefix is unknown here.
    let root = if base_path.is_empty() {
        format!(".{}", "/..".repeat(path.matches('/').count()))
    } else {
        base_path.to_owned()
    };
    let base = format!(r#"<base href="{root}/">"#);
    Some(Html(String::from_utf8_lossy(&index).replace(r#"<base href="/">"#, &base)).into_response())
}

fn find_asset(name: &str) -> Option<Response> {
    // A debug build reads from the disk, so the name must not lead out of the folder.
    let (stem, extension) = name.split_once('.')?;
    let is_plain = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-')
    };
    if !stem.split('/').all(is_plain) {
        return None;
    }

    let content_type = match extension {
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "txt" => "text/plain; charset=utf-8",
        _ => return None,
    };
    Some(([("content-type", content_type)], read(name)?).into_response())
}
