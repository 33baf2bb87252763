//! [`ConfigProviders`]: values of settings that come from files and from the environment.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::{env, fs};

use milena_security::Secret;
use regex_lite::Regex;

use crate::error::BoxError;
use crate::error::{Error, ErrorKind, Result};

pub(super) const PREFIX: &str = "config.providers";

/// Replaces references in the values of settings: `${env:NAME}`, `${file:PATH}`, `${file:PATH:KEY}`
/// and `${directory:DIR:FILE}`.
///
/// Each builder does this for the providers that config.providers names. By default there are none.
///
/// Kafka: `ConfigTransformer` (KIP-297), which lacks `${file:PATH}`.
#[derive(Clone, Debug, Default)]
pub struct ConfigProviders(BTreeMap<String, Provider>);

#[derive(Clone, Debug, Default)]
struct Provider {
    is_enabled: bool,
    /// The Java class. Without one, the name of the provider selects it.
    class: Option<String>,
    /// Empty for all paths (KIP-993).
    allowed_paths: Vec<PathBuf>,
    allowed_variables: Option<Regex>,
}

impl ConfigProviders {
    /// Returns the providers `env`, `file` and `directory`.
    pub fn standard() -> Self {
        let mut providers = Self::default();
        providers.enable("env,file,directory");
        providers
    }

    /// Applies config.providers or a setting below it. Returns `false` for other settings.
    ///
    /// # Errors
    /// The pattern of allowed variables is invalid, or the setting is neither a class nor a
    /// parameter.
    pub fn set(&mut self, key: &str, value: &str) -> Result<bool> {
        let Some(rest) = key.strip_prefix(PREFIX) else { return Ok(false) };
        if rest.is_empty() {
            self.enable(value);
            return Ok(true);
        }

        let (name, option) = rest.trim_start_matches('.').split_once('.').unwrap_or_default();
        let provider = self.0.entry(name.to_owned()).or_default();
        match option {
            "class" => provider.class = Some(value.trim().to_owned()),
            "param.allowed.paths" => {
                provider.allowed_paths = list(value).map(PathBuf::from).collect();
            }
            "param.allowlist.pattern" => {
                let pattern = Regex::new(&format!("^(?:{})$", value.trim()));
                provider.allowed_variables =
                    Some(pattern.map_err(|error| config_error(format!("`{key}`: {error}")))?);
            }
            _ => {
                return Err(config_error(format!(
                    "unknown setting `{key}`: a provider has class, param.allowed.paths and \
                     param.allowlist.pattern"
                )));
            }
        }

        Ok(true)
    }

    /// Returns the value with its references replaced. Text that names no provider stays as it is.
    /// Blocks while it reads a file.
    ///
    /// # Errors
    /// The variable, the file or the key does not exist or is not allowed. The text has the
    /// reference, but no other part of the value.
    pub fn resolve(&self, value: &str) -> Result<String> {
        let mut resolved = String::new();
        let mut rest = value;
        while let Some((before, start)) = rest.split_once("${")
            && let Some((reference, after)) = start.split_once('}')
        {
            resolved.push_str(before);
            if let Some((name, path)) = reference.split_once(':')
                && let Some(provider) = self.0.get(name).filter(|provider| provider.is_enabled)
            {
                let explain =
                    |error| config_error(format!("cannot resolve ${{{reference}}}: {error}"));
                resolved.push_str(provider.look_up(name, path).map_err(explain)?.expose());
            } else {
                resolved.extend(["${", reference, "}"]);
            }
            rest = after;
        }

        resolved.push_str(rest);
        Ok(resolved)
    }

    fn enable(&mut self, names: &str) {
        for name in list(names) {
            self.0.entry(name.to_owned()).or_default().is_enabled = true;
        }
    }
}

impl Provider {
    fn look_up(&self, name: &str, path: &str) -> Result<Secret, BoxError> {
        let class = self.class.as_deref().unwrap_or(name);
        let class = class.trim_start_matches("org.apache.kafka.common.config.provider.");

        match (class, path.rsplit_once(':')) {
            ("env" | "EnvVarConfigProvider", _) => self.read_variable(path),
            ("file" | "FileConfigProvider", None) => self.read_file(Path::new(path)),
            ("file" | "FileConfigProvider", Some((path, key))) => {
                self.check_path(Path::new(path))?;
                let entry = super::read(path)?.into_iter().rfind(|(name, _)| name == key);
                let (_, value) = entry.ok_or("the file has no such key")?;
                Ok(value.into())
            }
            ("directory" | "DirectoryConfigProvider", parts) => {
                let (dir, file) = parts.ok_or("expected DIR:FILE")?;
                self.read_file(&Path::new(dir).join(file))
            }
            _ => Err(format!(
                "cannot load the Java class of `{name}`: use the provider env, file or directory"
            )
            .into()),
        }
    }

    fn read_variable(&self, name: &str) -> Result<Secret, BoxError> {
        if self.allowed_variables.as_ref().is_some_and(|pattern| !pattern.is_match(name)) {
            return Err("the variable does not match allowlist.pattern".into());
        }
        // Do not pass on the error of `env::var`, which can contain the secret value.
        Ok(env::var(name).map_err(|_| "the variable is not set, or not UTF-8")?.into())
    }

    fn read_file(&self, path: &Path) -> Result<Secret, BoxError> {
        self.check_path(path)?;
        Ok(Secret::new(fs::read_to_string(path)?).expose().trim_end_matches(['\r', '\n']).into())
    }

    fn check_path(&self, path: &Path) -> Result<(), BoxError> {
        // `starts_with` does not resolve `..`, which could lead out of an allowed directory.
        let is_inside = self.allowed_paths.iter().any(|allowed| path.starts_with(allowed))
            && path.components().all(|part| part != Component::ParentDir);
        if is_inside || self.allowed_paths.is_empty() {
            Ok(())
        } else {
            Err("the path is not in allowed.paths".into())
        }
    }
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn config_error(text: String) -> Error {
    Error::new(ErrorKind::Config, text)
}
