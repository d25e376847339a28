import 'package:skein_client/skein_client.dart';

void followFleet(
  SkeinClient client, {
  required Future<List<Object?>> Function() fetchPositions,
  required void Function(Object? position) draw,
}) {
  final fleet = client.join(
    'fleet',
    onLoad: () async => (await fetchPositions()).forEach(draw),
  );
  fleet.messages.listen((message) => draw(message.payload));
}
