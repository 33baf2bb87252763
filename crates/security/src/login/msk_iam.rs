//! Tokens for the IAM access control of AWS MSK: a URL with AWS Signature Version 4, in Base64.

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use der::DateTime;

use super::bearer_token::BearerToken;
use crate::error::{Result, bail};
use crate::hash::Hash::Sha256;
use crate::secret::{Secret, SecretBytes};
use crate::url::encode_form;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const LIFETIME: Duration = Duration::from_secs(900);

/// The credentials of an AWS user or role.
#[derive(Clone, Debug)]
pub struct AwsKeys {
    /// The public part.
    pub access_key_id: String,
    /// The key that signs.
    pub secret_access_key: Secret,
    /// Only temporary credentials have one.
    pub session_token: Option<Secret>,
    /// When temporary credentials expire. A token expires with them.
    pub expires_at: Option<SystemTime>,
}

impl AwsKeys {
    /// Returns a token for the MSK clusters of a region.
    ///
    /// # Errors
    /// `now` is not a valid date.
    pub fn msk_token(&self, region: &str, now: SystemTime) -> Result<BearerToken> {
        let Ok(time) = DateTime::from_system_time(now) else {
            bail!("the system's clock has no valid date")
        };

        let time = time.to_string().replace(['-', ':'], "");
        let scope_parts = [&time[.."YYYYMMDD".len()], region, "kafka-cluster", "aws4_request"];
        let scope = scope_parts.join("/");
        let host = format!("kafka.{region}.amazonaws.com");
        let credential = format!("{}/{scope}", self.access_key_id);
        let lifetime = LIFETIME.as_secs().to_string();

        // The signature requires this alphabetical order.
        let mut query = vec![
            ("Action", "kafka-cluster:Connect"),
            ("X-Amz-Algorithm", ALGORITHM),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &time),
            ("X-Amz-Expires", &lifetime),
        ];
        if let Some(token) = &self.session_token {
            query.push(("X-Amz-Security-Token", token.expose().as_str()));
        }
        query.push(("X-Amz-SignedHeaders", "host"));

        let no_body = hex(&Sha256.digest(b""));
        let canonical_request = Secret::new(
            [
                "GET\n/\n",
                encode_form(&query).expose(),
                "\nhost:",
                &host,
                "\n\nhost\n",
                no_body.expose(),
            ]
            .concat(),
        );
        let request_digest = hex(&Sha256.digest(canonical_request.as_ref()));
        let string_to_sign = [ALGORITHM, &time, &scope, request_digest.expose()].join("\n");

        let key = SecretBytes::new([b"AWS4", self.secret_access_key.as_ref()].concat());
        let key =
            scope_parts.iter().fold(key, |key, part| Sha256.hmac(key.expose(), part.as_bytes()));
        let signature = hex(&Sha256.hmac(key.expose(), string_to_sign.as_bytes()));

        query.extend([("X-Amz-Signature", signature.expose().as_str()), ("User-Agent", "milena")]);
        let url = Secret::new(["https://", &host, "/?", encode_form(&query).expose()].concat());
        let expires_at = match self.expires_at {
            Some(keys_expire_at) => keys_expire_at.min(now + LIFETIME),
            None => now + LIFETIME,
        };
        Ok(BearerToken { value: BASE64_URL_SAFE_NO_PAD.encode(url).into(), expires_at })
    }
}

/// Returns the region in the host name of an MSK broker, such as
/// `b-1.name.c2.kafka.eu-west-1.amazonaws.com`.
pub fn region_of_broker(host: &str) -> Option<&str> {
    let (before_domain, _) = host.split_once(".amazonaws.com")?;
    let (rest, region) = before_domain.rsplit_once('.')?;
    (rest.ends_with(".kafka") || rest.ends_with(".kafka-serverless")).then_some(region)
}

fn hex(bytes: &SecretBytes) -> Secret {
    let digits = bytes.expose().iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    Secret::new(digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The signature is that of botocore's `SigV4QueryAuth` for the same input.
    #[test]
    fn security_26_token_is_a_presigned_url() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        let mut keys = AwsKeys {
            access_key_id: "AKID".to_owned(),
            secret_access_key: "secret/key".into(),
            session_token: Some("session+token=".into()),
            expires_at: None,
        };
        let token = keys.msk_token("eu-west-1", now).unwrap();
        assert_eq!(
            String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token.value).unwrap()).unwrap(),
            "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect\
             &X-Amz-Algorithm=AWS4-HMAC-SHA256\
             &X-Amz-Credential=AKID%2F20231114%2Feu-west-1%2Fkafka-cluster%2Faws4_request\
             &X-Amz-Date=20231114T221320Z\
             &X-Amz-Expires=900&X-Amz-Security-Token=session%2Btoken%3D&X-Amz-SignedHeaders=host\
             &X-Amz-Signature=4f6996c77dac5d84faf54d844a8e34e7a389ccac507f2e3c9f1ec2a975fb3a44\
             &User-Agent=milena"
        );
        assert_eq!(token.expires_at, now + LIFETIME);
        keys.expires_at = Some(now + LIFETIME / 2);
        assert_eq!(Some(keys.msk_token("eu-west-1", now).unwrap().expires_at), keys.expires_at);
    }

    #[test]
    fn security_26_region_is_found_in_the_host_name() {
        assert_eq!(
            region_of_broker("b-1.a.c2.kafka.eu-west-1.amazonaws.com:9098"),
            Some("eu-west-1")
        );
        assert_eq!(
            region_of_broker("boot-a.c1.kafka-serverless.us-east-2.amazonaws.com"),
            Some("us-east-2")
        );
        assert_eq!(region_of_broker("a.eu-west-1.elb.amazonaws.com"), None);
    }
}
